//! A snapshot hook that uploads every snapshot to an S3 bucket; see README.md.
//!
//! The host reads the files and signs the requests. The bucket itself tells what is uploaded, so a
//! new instance goes on where the last one ended. The only stored state is [`Multiparts`].
#![deny(unsafe_code)]

mod job;
mod multiparts;
mod transfer;
mod xml;

use job::{End, Job};
use multiparts::Multiparts;
use serde::Deserialize;
use std::collections::BTreeMap;
use transfer::Answer;
use zepto_sdk::{
    About, Error, Host, Level, Open, Plugin, Response, SnapFiles, SnapKept, Status, Token,
    capability,
};

const SECOND_NS: u64 = 1_000_000_000;
/// The timer after which a job begins, or repeats failed requests.
const GO_ON: u64 = 1;
/// The first and the longest pause after a snapshot has failed, in seconds.
const PAUSE_S: (u64, u64) = (2, 30);
/// Sizes of a part that S3 takes, and the default, in MiB.
const PART_MIB: core::ops::RangeInclusive<u64> = 5..=5120;
const PART_MIB_DEFAULT: u64 = 8;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Config {
    /// The URL of the bucket and the prefix.
    url: String,
    part_mib: Option<u64>,
}

/// How the last attempt at a snapshot has ended.
#[derive(Debug)]
enum Attempt {
    Uploaded,
    Failed { why: String, pause_s: u64, until_ns: u64 },
}

/// The uploads of a node. It works on one snapshot at a time.
#[derive(Debug)]
pub struct Uploader {
    config: String,
    url: String,
    part_bytes: u64,
    job: Option<Job>,
    /// By directory, until the host has heard that it is uploaded.
    attempts: BTreeMap<String, Attempt>,
    multiparts: Multiparts,
}

fn note_time(host: &Host) {
    host.gauge("last_upload_seconds", (host.moment().wall_ns / SECOND_NS) as i64);
}

impl Uploader {
    /// Makes the requests that are due, and notes the end of the job.
    fn advance(&mut self, host: &Host) -> Result<(), Error> {
        let Some(job) = &mut self.job else { return Ok(()) };
        let Some(end) = job.advance(host, &self.multiparts) else { return Ok(()) };
        let (directory, url) = (job.directory.clone(), job.url.clone());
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
                let pause_s = match before {
                    Some(Attempt::Failed { pause_s, .. }) => PAUSE_S.1.min(2 * pause_s),
                    _ => PAUSE_S.0,
                };
                let until_ns = host.moment().mono_ns + pause_s * SECOND_NS;
                let text =
                    format!("{why}; unless deleted, {directory} is tried again in {pause_s} s");
                self.attempts.insert(directory, Attempt::Failed { why, pause_s, until_ns });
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
        let config: Config = serde_json::from_str(open.config).map_err(|error| {
            let example = r#"{"url": "https://host/bucket/prefix/"}"#;
            Error::invalid(format!("configuration: {error}; write {example}"))
        })?;
        let part_mib = config.part_mib.unwrap_or(PART_MIB_DEFAULT);
        if !PART_MIB.contains(&part_mib) {
            let (least, most) = PART_MIB.into_inner();
            return Err(Error::invalid(format!("configuration: part_mib is {least} to {most}")));
        }
        Ok(Self {
            config: open.config.to_owned(),
            url: config.url.trim_end_matches('/').to_owned(),
            part_bytes: part_mib << 20,
            job: None,
            attempts: BTreeMap::new(),
            multiparts: Multiparts::default(),
        })
    }

    fn start(&mut self, host: &Host) -> Result<(), Error> {
        // A stop has ended its requests.
        self.job = None;
        self.multiparts = Multiparts::read(host)?;
        // Alerts need the metrics before the first upload.
        for name in ["snapshots_uploaded", "bytes_uploaded", "uploads_failed"] {
            host.count(name, 0);
        }
        note_time(host);
        Ok(())
    }

    fn config(&mut self, _: &Host, json: &str) -> Result<(), Error> {
        let text = "the grants are for the first configuration; restart the node to change it";
        if json == self.config { Ok(()) } else { Err(Error::invalid(text)) }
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
                return Err(Error::new(Status::Io, why));
            }
            _ => {}
        }
        if self.job.is_none() {
            self.job = Some(Job::new(&self.url, self.part_bytes, kept, files));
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
        job.hear(host, token, &Answer { status, response }, &mut self.multiparts);
        if job.waits() {
            host.set_timer(GO_ON, SECOND_NS, 0)?;
        }
        if self.multiparts != before
            && let Err(error) = self.multiparts.write(host)
        {
            host.log(Level::Warn, &format!("an interrupted file will begin again: {error}"));
        }
        self.advance(host)
    }

    fn timer(&mut self, host: &Host, _: u64) -> Result<(), Error> {
        self.job.iter_mut().for_each(Job::resume);
        self.advance(host)
    }
}

zepto_sdk::export!(Uploader);
