//! Earlier releases: what their programs wrote, which is in `tests/released/`, and the programs
//! themselves, if this machine has them.

use serde_json::Value;
use std::fs;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use zepto_core::version::Version;
use zepto_tests::harness::skipped;

/// A release.
#[derive(Clone, Copy, Debug)]
pub struct Release {
    /// Its commit.
    pub commit: &'static str,
    /// The newest cluster version that its program knows.
    pub version: Version,
}

/// The first release.
pub const FIRST: Release = Release { commit: "eb433a1", version: Version::FIRST };
/// The second release, which is the first with snapshots.
pub const SECOND: Release = Release { commit: "f45f639", version: Version::PLACEMENT_NEWS };
/// The third release, which is the first with journals and exports.
pub const THIRD: Release = Release { commit: "b4bf8ba", version: Version::NULL_PRICES };
/// The fourth release, 0.2.0, which is the first that evicts ticks to its disks.
pub const FOURTH: Release = Release { commit: "a804c21", version: Version::ACTIVITY };

impl Release {
    /// The path of a file that this release wrote.
    pub fn file(self, name: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("released").join(self.commit).join(name)
    }

    /// What this release answered to `query summary` before its night.
    pub fn summary(self) -> Value {
        let text = fs::read(self.file("summary.json")).expect("a file");
        serde_json::from_slice(&text).expect("JSON")
    }

    /// The sorted lines of what this release exported from its data directories.
    pub fn export(self) -> Vec<String> {
        let text = String::from_utf8(decompress(&self.file("export.csv.zst"))).expect("text");
        text.lines().map(Into::into).collect()
    }

    /// Unpacks the archive `NAME.tar.zst` into a directory.
    #[track_caller]
    pub fn unpack(self, name: &str, directory: &Path) {
        let archive = decompress(&self.file(&format!("{name}.tar.zst")));
        let mut tar = Command::new("tar");
        tar.args(["-xmf", "-", "--no-same-owner", "-C"]).arg(directory).stdin(Stdio::piped());
        let mut tar = tar.spawn().expect("tar");
        tar.stdin.take().expect("a pipe").write_all(&archive).expect("tar reads it");
        assert!(tar.wait().expect("tar").success(), "{name} of {}", self.commit);
    }

    /// Puts the program into a directory, if this machine has it.
    pub fn program(self, directory: &Path) -> Option<PathBuf> {
        let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../shared/released");
        let packed = released.join(self.commit).join("zepto-host.zst");
        if !packed.exists() {
            skipped("released programs: there is no ../shared/released beside the repository");
            return None;
        }
        let program = directory.join(self.commit);
        fs::write(&program, decompress(&packed)).expect("a file");
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).expect("a program");
        Some(program)
    }
}

fn decompress(file: &Path) -> Vec<u8> {
    zstd::decode_all(fs::File::open(file).expect("a file")).expect("a whole file")
}
