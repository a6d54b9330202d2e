//! The upload of one directory of a snapshot: its files side by side, and then its manifest.

use crate::answer::Answer;
use crate::config::Config;
use crate::earlier::{Earlier, is_reusable};
use crate::multiparts::Multiparts;
use crate::pause::Pause;
use crate::transfer::{Next, Transfer};
use std::collections::{BTreeMap, VecDeque};
use zepto_sdk::{Error, Host, Level, SnapFiles, SnapKept, Status, Token};

/// Requests at a time.
const PARALLEL: usize = 4;

/// How a job has ended.
#[derive(Debug)]
pub enum End {
    /// The bucket had the manifest already.
    WasThere,
    Uploaded,
    Failed(Error),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Is the manifest in the bucket?
    Asking,
    Files,
    Manifest,
}

/// The upload of a directory.
#[derive(Debug)]
pub struct Job {
    pub directory: String,
    /// Where it goes.
    pub url: String,
    /// Whether later snapshots may have some of its files.
    pub has_reusable: bool,
    /// Whether the log has a failed copy.
    has_warned: bool,
    stage: Stage,
    manifest: Transfer,
    /// Transfers without a request in flight, those that have begun first.
    ready: VecDeque<Transfer>,
    running: BTreeMap<Token, Transfer>,
    end: Option<End>,
}

impl Job {
    pub fn new(
        config: &Config,
        earlier: &Earlier,
        kept: &SnapKept<'_>,
        files: &SnapFiles<'_>,
    ) -> Self {
        let (directory, prefix) = (files.directory, config.url.trim_end_matches('/'));
        let url = format!("{prefix}/{}/{}/", escaped(kept.name), escaped(kept.folder));
        let transfer = |path: &str, bytes| {
            let (from, to) = (format!("{directory}/{path}"), format!("{url}{}", escaped(path)));
            Transfer::new(from, to, bytes, config.part_bytes())
        };
        let manifest = transfer(files.manifest, kept.manifest_bytes);
        let all = files.files.iter().map(|file| {
            let folders = earlier.0.iter().filter(|_| is_reusable(file));
            let sources = folders.map(|folder| [folder.as_str(), &escaped(file.path)].concat());
            transfer(file.path, file.bytes).or_copy_of(sources.collect())
        });
        let has_reusable = files.files.iter().any(is_reusable);
        let end = (files.files.len() < files.count as usize).then(|| {
            let limit = "raise the plugin's limits, such as --limit s3:msg=32MiB,mem=256MiB";
            let why = format!("{} files do not fit into a message: {limit}", files.count);
            End::Failed(Error::new(Status::TooBig, why))
        });
        let ready = [manifest.clone()].into_iter().chain(all).collect();
        let (directory, running) = (directory.to_owned(), BTreeMap::new());
        Self {
            directory,
            url,
            has_reusable,
            has_warned: false,
            stage: Stage::Asking,
            manifest,
            ready,
            running,
            end,
        }
    }

    /// Takes the answer to a request.
    pub fn hear(
        &mut self,
        host: &Host,
        token: Token,
        answer: &Answer<'_>,
        open: &mut Multiparts,
        pause: &mut Pause,
    ) {
        let Some(mut transfer) = self.running.remove(&token) else { return };
        let (sent, copied) = (transfer.bytes_of_request(open), transfer.bytes_of_copy());
        let next = transfer.hear(answer, open, host.moment().wall_ns);
        if answer.is_success() {
            host.count("bytes_uploaded", sent as i64);
        }
        if let Some(bytes) = copied {
            match next {
                Next::Done => host.count("bytes_copied", bytes as i64),
                Next::Step if !core::mem::replace(&mut self.has_warned, true) => {
                    let text = format!(
                        "files that the bucket does not copy are sent again: {}",
                        answer.why()
                    );
                    host.log(Level::Warn, &text);
                }
                _ => {}
            }
        }
        // Pauses grow while the server is in trouble, even if it answers what the bucket has.
        let (has_failed, now) = (matches!(next, Next::Retry | Next::Failed(_)), host.moment());
        if !answer.may_pass() && (sent > 0 || next != Next::Step) {
            pause.reset();
        }
        if has_failed {
            pause.begin(now.mono_ns, answer.retry_after(now.wall_ns));
        }
        match (next, self.stage) {
            (Next::Done, Stage::Asking) => self.end = Some(End::WasThere),
            (Next::Done, Stage::Files) => {}
            (Next::Done, Stage::Manifest) => self.end = Some(End::Uploaded),
            (Next::Step, Stage::Asking) => self.stage = Stage::Files,
            (Next::Step | Next::Retry, _) => self.ready.push_front(transfer),
            (Next::Failed(why), _) => self.end = Some(End::Failed(why)),
        }
    }

    /// Makes the requests that are due. Returns the end of the job, once it has come.
    pub fn advance(
        &mut self,
        host: &Host,
        open: &Multiparts,
        config: &Config,
        waits: bool,
    ) -> Option<End> {
        if self.stage == Stage::Files && self.ready.is_empty() && self.running.is_empty() {
            self.stage = Stage::Manifest;
            self.ready.push_back(self.manifest.clone());
        }
        let parallel = if self.stage == Stage::Files { PARALLEL } else { 1 };
        while self.end.is_none() && !waits && self.running.len() < parallel {
            let Some(transfer) = self.ready.pop_front() else { break };
            match transfer.send(host, open, &config.storing()) {
                Ok(token) => drop(self.running.insert(token, transfer)),
                Err(error) => {
                    self.end = Some(End::Failed(Error::new(Status::Io, error.to_string())))
                }
            }
        }
        let end = self.end.take()?;
        self.running.keys().for_each(|token| host.cancel(*token));
        Some(end)
    }
}

/// A path as a URL has it.
fn escaped(path: &str) -> String {
    path.split('/').map(crate::transfer::escaped).collect::<Vec<_>>().join("/")
}
