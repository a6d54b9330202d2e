//! A download of the web page is that of `export`, or it fails.

use super::{answer, get, request, serve_pages, text};
use crate::access::certificates::Authority;
use crate::access::{Firm, add, edit};
use core::time::Duration;
use std::io::Read as _;
use std::process::{Child, Stdio};
use zepto_core::limits::ADMIN_CONNECTION_MS;
use zepto_tests::harness::{LONG, Site, eventually, pause};

/// Far more bytes than the buffers of a connection hold.
const TICKS: u64 = 500_000;

/// A download whose reader has taken one byte.
fn stalled(firm: &Firm, identity: &str) -> Child {
    let mut command = request(&firm.0, 0, identity, "csv?symbol=ES");
    let mut curl = command.args(["-w", ""]).stdout(Stdio::piped()).spawn().expect("curl");
    curl.stdout.as_mut().expect("a pipe").read_exact(&mut [0]).expect("a byte");
    curl
}

#[test]
fn download_outlasts_other_connections_but_not_its_key() {
    let firm = Firm::with(1, |site| {
        Authority::new("own").equip(site, "connect");
        add(site, "ann", "reader --symbols ES");
        serve_pages(site);
    });
    firm.write("a.csv", &["ES"], TICKS);
    firm.run("root", "feed a.csv").code(0);
    let [patient, revoked] = ["root", "ann"].map(|name| stalled(&firm, name));
    assert!(text(&firm.0, 0, "root", "csv?symbol=ES").unwrap_err().contains("2 downloads"));
    edit(&firm.0, "remove ann").code(0);
    eventually("the key ends", LONG, || text(&firm.0, 0, "ann", "visitor").err());
    pause(Duration::from_millis(ADMIN_CONNECTION_MS));

    let [patient, revoked] = [patient, revoked].map(|it| it.wait_with_output().expect("an end"));
    let exported = firm.run("root", "export ES").code(0).stdout;
    assert!(patient.status.success() && patient.stdout == exported.as_bytes()[1..]);
    assert!(!revoked.status.success() && revoked.stdout.len() < patient.stdout.len());
    let first = text(&firm.0, 0, "root", "csv?symbol=ES&to=2023-11-14T22:13:20.000000002");
    assert_eq!(Vec::from_iter(first.unwrap().lines()), Vec::from_iter(exported.lines().take(2)));
}

#[test]
fn catalogue_and_download_tell_of_lost_ticks() {
    let mut site = Site::small(1);
    serve_pages(&mut site);
    let mut site = site.started();
    crate::journal::feed(&site, 100);
    assert!(get(&site, 0, "", "catalogue").unwrap()["warning"].is_null());
    crate::short_answers::lose_journal(&mut site);
    assert!(get(&site, 0, "", "catalogue").unwrap()["warning"].to_string().contains("lost"));
    let mut download = request(&site, 0, "", "csv?symbol=S1");
    download.arg("--include");
    assert!(answer(download).1.contains("S1-incomplete.csv"));
}
