//! A snapshot hook that uploads every snapshot to an S3 bucket; see README.md.
//!
//! The host reads the files and signs the requests. The bucket itself tells what is uploaded, so a
//! new instance goes on where the last one ended. The only stored state is [`Multiparts`] and
//! [`Earlier`].
#![deny(unsafe_code)]

mod answer;
mod config;
mod earlier;
mod job;
mod multiparts;
mod pause;
mod transfer;
mod xml;

use answer::Answer;
use config::Config;
use earlier::Earlier;
use job::{End, Job};
use multiparts::Multiparts;
use pause::Pause;
use std::collections::BTreeMap;
use std::time::Duration;
use zepto_sdk::{
    About, Error, Host, Level, Open, Plugin, Response, SnapFiles, SnapKept, Status, Token,
    capability,
};

const SECOND_NS: u64 = 1_000_000_000;
/// The timer after which a job begins, or repeats failed requests.
const GO_ON: u64 = 1;
/// The first and the longest time before a snapshot that has failed is tried again.
const AGAIN_FIRST: Duration = Duration::from_secs(2);
const AGAIN_LONGEST: Duration = Duration::from_secs(30);
/// The longest one for a damaged snapshot: each attempt reads the whole file.
const DAMAGED_LONGEST: Duration = Duration::from_secs(600);

/// How the last attempt at a snapshot has ended.
#[derive(Debug)]
enum Attempt {
    Uploaded,
    Failed { why: Error, earlier: usize, until_ns: u64 },
}

/// The uploads of a node. It works on one snapshot at a time.
#[derive(Debug)]
pub struct Uploader {
    config: Config,
    pause: Pause,
    job: Option<Job>,
    /// By directory, until the host has heard that it is uploaded.
    attempts: BTreeMap<String, Attempt>,
    multiparts: Multiparts,
    earlier: Earlier,
}

fn note_time(host: &Host) {
    host.gauge("last_upload_seconds", (host.moment().wall_ns / SECOND_NS) as i64);
}

impl Uploader {
    /// Makes the requests that are due, and notes the end of the job.
    fn advance(&mut self, host: &Host) -> Result<(), Error> {
        let Some(job) = &mut self.job else { return Ok(()) };
        let left_ns = self.pause.left_ns(host.moment().mono_ns);
        let Some(end) = job.advance(host, &self.multiparts, &self.config, left_ns > 0) else {
            return if left_ns > 0 { host.set_timer(GO_ON, left_ns, 0) } else { Ok(()) };
        };
        let (directory, url) = (job.directory.clone(), job.url.clone());
        if job.has_reusable
            && !matches!(end, End::Failed(_))
            && let Err(error) = self.earlier.add(host, &url)
        {
            host.log(Level::Warn, &format!("after a restart, all days may be sent again: {error}"));
        }
        self.job = None;
        let before = self.attempts.remove(&directory);
        match end {
            End::WasThere => {}
            End::Uploaded => {
                // The server works, so the others need not wait; a node that stops would not.
                self.attempts.retain(|_, attempt| matches!(attempt, Attempt::Uploaded));
                host.log(Level::Info, &format!("uploaded {directory} to {url}"));
                host.count("snapshots_uploaded", 1);
                note_time(host);
            }
            End::Failed(why) => {
                let longest =
                    if why.status == Status::Invalid { DAMAGED_LONGEST } else { AGAIN_LONGEST };
                let earlier = match before {
                    Some(Attempt::Failed { earlier, .. }) => earlier.saturating_add(1),
                    _ => 0,
                };
                let pause_s = pause::doubled(AGAIN_FIRST, longest, earlier).as_secs();
                let in_s = pause_s.max(left_ns / SECOND_NS);
                let until_ns = host.moment().mono_ns + in_s * SECOND_NS;
                let text =
                    format!("{}; unless deleted, {directory} is tried again in {in_s} s", why.text);
                self.attempts.insert(directory, Attempt::Failed { why, earlier, until_ns });
                host.count("uploads_failed", 1);
                return Err(Error::new(Status::Io, text));
            }
        }
        self.attempts.insert(directory, Attempt::Uploaded);
        Ok(())
    }
}

impl Plugin for Uploader {
    const ABOUT: About = About::snapshot("s3", env!("CARGO_PKG_VERSION"), "zepto")
        .needs(capability::HTTP | capability::FILES | capability::KV)
        .uses(capability::METRIC)
        .stay_on_failure();

    fn open(_: &Host, open: &Open<'_>) -> Result<Self, Error> {
        Ok(Self {
            config: Config::parse(open.config).map_err(Error::invalid)?,
            pause: Pause::default(),
            job: None,
            attempts: BTreeMap::new(),
            multiparts: Multiparts::default(),
            earlier: Earlier::default(),
        })
    }

    fn start(&mut self, host: &Host) -> Result<(), Error> {
        // A stop has ended its requests.
        self.job = None;
        self.multiparts = Multiparts::read(host)?;
        self.earlier = Earlier::read(host, &self.config.url)?;
        // Alerts need the metrics before the first upload.
        for name in ["snapshots_uploaded", "bytes_uploaded", "bytes_copied", "uploads_failed"] {
            host.count(name, 0);
        }
        note_time(host);
        Ok(())
    }

    fn config(&mut self, _: &Host, json: &str) -> Result<(), Error> {
        let config = Config::parse(json).map_err(Error::invalid)?;
        if config.url != self.config.url {
            let text = "the grants are for the first bucket and prefix; restart the node";
            return Err(Error::invalid(text));
        }
        self.config = config;
        Ok(())
    }

    fn snapshot_kept(
        &mut self,
        host: &Host,
        kept: &SnapKept<'_>,
        files: &SnapFiles<'_>,
    ) -> Result<(), Error> {
        match self.attempts.get(files.directory) {
            Some(Attempt::Uploaded) => {
                self.attempts.remove(files.directory);
                return Ok(());
            }
            Some(Attempt::Failed { why, until_ns, .. }) if host.moment().mono_ns < *until_ns => {
                return Err(why.clone());
            }
            _ => {}
        }
        if self.job.is_none() {
            self.job = Some(Job::new(&self.config, &self.earlier, kept, files));
            // The host shows the error of a handler, but takes that of a reply as an answer.
            host.set_timer(GO_ON, 1, 0)?;
        }
        Err(Error::new(Status::Busy, "an upload runs"))
    }

    fn http(
        &mut self,
        host: &Host,
        token: Token,
        status: Status,
        response: &Response<'_>,
    ) -> Result<(), Error> {
        let Some(job) = &mut self.job else { return Ok(()) };
        let before = self.multiparts.clone();
        job.hear(host, token, &Answer { status, response }, &mut self.multiparts, &mut self.pause);
        if self.multiparts != before
            && let Err(error) = self.multiparts.write(host)
        {
            host.log(Level::Warn, &format!("an interrupted file will begin again: {error}"));
        }
        self.advance(host)
    }

    fn timer(&mut self, host: &Host, _: u64) -> Result<(), Error> {
        self.advance(host)
    }
}

zepto_sdk::export!(Uploader);
