//! `snapshot verify`: checks the files of snapshots, without a cluster.

use std::path::Path;

use serde_json::{Value, json};
use zepto_console::remark;
use zepto_snapshot::manifest::Manifest;
use zepto_snapshot::verify::{Verified, verify as check};

use super::VerifyArgs;
use zepto_console::failure::Failure;
use zepto_console::format;

pub(super) fn verify(args: &VerifyArgs) -> Result<(), Failure> {
    let failed = |error| Failure::failed("snapshot verify", error);
    for directory in &args.directories {
        let manifest = Manifest::read(directory).map_err(failed)?;
        let verified = check(directory, &manifest).map_err(failed)?;
        warn_of_loss(&manifest);
        let text = if args.json {
            format!("{}\n", object(directory, &manifest, &verified))
        } else {
            sentence(directory, &manifest, &verified)
        };
        format::print(&text)?;
    }
    Ok(())
}

/// Warns that a snapshot may lack ticks although its files are undamaged.
pub(super) fn warn_of_loss(manifest: &Manifest) {
    if manifest.follows_loss {
        remark!(
            "zepto-host: warning: snapshot {} may be incomplete: its cluster had a loss on record, \
             which a restore records again; add the missing ticks from an earlier snapshot or \
             their files, with --overlap skip",
            manifest.name
        );
    }
}

fn object(directory: &Path, manifest: &Manifest, verified: &Verified) -> Value {
    json!({
        "path": directory,
        "name": manifest.name,
        "files": verified.files,
        "bytes": verified.bytes,
        "ticks": verified.ticks,
        "symbols": verified.symbols,
        "symbols_after_2262": verified.symbols_after_2262,
        "missing_partitions": manifest.missing(&[manifest.folder.clone()].into()).len(),
        "follows_loss": manifest.follows_loss,
        "spare": manifest.spare(),
    })
}

fn sentence(directory: &Path, manifest: &Manifest, verified: &Verified) -> String {
    let Verified { files, bytes, ticks, symbols, symbols_after_2262 } = verified;
    let mut text = format!(
        "{}: {} and {} of {} are as they were written, {}\n",
        directory.display(),
        format::counted(*files, "file"),
        format::counted(*ticks, "tick"),
        format::counted(*symbols, "symbol"),
        format::bytes(*bytes),
    );
    if *symbols_after_2262 > 0 {
        text += &format!(
            "times after 2262, which other programs read 584 years too early, are in {}\n",
            format::counted(*symbols_after_2262, "symbol")
        );
    }
    let missing = manifest.missing(&[manifest.folder.clone()].into()).len() as u64;
    if missing > 0 {
        text += &format!(
            "{} more are in the folders of other nodes\n",
            format::counted(missing, "partition")
        );
    }
    let mut spare: Vec<String> = manifest.spare().iter().map(|nodes| nodes.join("+")).collect();
    spare.sort();
    text += &if spare.is_empty() {
        "every folder is needed to restore it\n".to_owned()
    } else {
        format!("a restore can do without any one of these folders: {}\n", spare.join(", "))
    };
    text
}
