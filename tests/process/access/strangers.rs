//! Those who get nothing without any flag: other users of the machine, other names of a loopback
//! port, a secret that was taken back, and readers of other symbols.

use super::page::admin_of;
use super::{Firm, SECRET, add, key, put};
use crate::gateway::Gateway;
use crate::journal::feed;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use zepto_tests::harness::{LONG, Process, SOON, Site, binary, eventually, skipped, system};

const GUEST: u32 = 4711;
const STRANGER: u32 = 4712;

fn status_of(url: &str, flags: &[&str], user: Option<u32>) -> String {
    let mut curl = Command::new("curl");
    curl.args(["-qs", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}", url]).args(flags);
    if let Some(user) = user {
        curl.uid(user).gid(user);
    }
    Process::spawn(curl).wait(SOON).code(0).stdout
}

/// The files and folders below a folder that the group or others may use.
fn open_to_others(folder: &Path) -> Vec<PathBuf> {
    let all = fs::read_dir(folder).expect("a folder").flatten().map(|entry| entry.path());
    let open = all.flat_map(|path| {
        let is_open = fs::metadata(&path).is_ok_and(|it| it.permissions().mode() & 0o077 != 0);
        let below = if path.is_dir() { open_to_others(&path) } else { Vec::new() };
        below.into_iter().chain(is_open.then_some(path))
    });
    open.collect()
}

#[test]
fn cluster_without_a_secret_serves_only_its_own_user() {
    let mut site = Site::small(1);
    site.nodes[0].more.push(format!("--allow-user={GUEST}"));
    let admin = format!("--admin={}", admin_of(&site.nodes[0].address));
    site.nodes[0].more.push(admin);
    let site = site.started();
    feed(&site, 100);
    site.run(0, &["snapshot", "create"]).code(0);
    for folder in [&site.path().join("a"), &site.nodes[0].folder] {
        assert_eq!(open_to_others(folder), [] as [PathBuf; 0]);
    }
    let gateway = Gateway::start(&site, &[]);
    let admin = |route: &str| format!("http://{}{route}", admin_of(&site.nodes[0].address));
    for url in
        [admin("/status"), admin("/metrics"), admin("/page/cluster"), gateway.url("/v1/symbols")]
    {
        assert_eq!(status_of(&url, &[], None), "200", "{url}");
        assert_eq!(status_of(&url, &["-H", "Host: rebound.example"], None), "403", "{url}");
    }
    if !system::is_root() {
        return skipped("other users: they need root");
    }
    let program = site.path().join("program");
    assert!(system::works("cp", &[binary::path().to_str().unwrap(), program.to_str().unwrap()]));
    fs::set_permissions(site.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let export = |user| {
        let mut command = Command::new(&program);
        command.args(["export", "--at", &site.nodes[0].address]).uid(user).gid(user);
        Process::spawn(command).wait(LONG)
    };
    assert_eq!(export(STRANGER).code(1).reports(&["--allow-user"]).stdout, "");
    assert_eq!(export(GUEST).code(0).stdout.lines().count(), 101);
    assert_eq!(status_of(&admin("/status"), &[], Some(GUEST)), "200");
    for url in [admin("/status"), gateway.url("/v1/symbols")] {
        assert_eq!(status_of(&url, &[], Some(STRANGER)), "403", "{url}");
    }
}

#[test]
fn secret_that_was_taken_back_ends_at_the_gateway() {
    const NEXT: &str = "the-next-secret-of-the-nodes-with-32-characters";
    let mut site = Site::small(1);
    let file = key(&site, "node");
    put(&file, SECRET);
    site.nodes[0].more.insert(0, format!("--secret-file={}", file.display()));
    site.key = Some(file.clone());
    let site = site.started();
    let gateway = Gateway::start(&site, &[]);
    let status = |secret: &str| {
        gateway.ask("/v1/symbols", &["-H", &format!("Authorization: Bearer {secret}")]).status
    };
    assert_eq!(status(SECRET), 200);
    put(&file, &format!("{NEXT}\n{SECRET}"));
    eventually("the next secret works", LONG, || (status(NEXT) == 200).then_some(()));
    put(&file, NEXT);
    eventually("the old one ends", LONG, || (status(SECRET) == 401).then_some(()));
    assert_eq!(status(NEXT), 200);
}

#[test]
fn restricted_reader_sees_no_counts_of_other_symbols() {
    const HIDDEN: u64 = 4242;
    let firm = Firm::new(1);
    add(&firm.0, "desk", "reader --symbols ES*");
    let hidden = (0..HIDDEN).map(|at| format!("{},SECRET,1,1\n", 1_723_161_600 + at));
    let rows = format!("time,symbol,price,size\n1723161600,ES,1,1\n{}", String::from_iter(hidden));
    fs::write(firm.0.path().join("ticks.csv"), rows).unwrap();
    firm.run("root", "feed ticks.csv").code(0);
    eventually("the identity", SOON, || firm.run("desk", "whoami").status.success().then_some(()));
    assert!(!firm.run("desk", "status --hot --json").stdout.contains("\"ticks\":4242"));
    let (runtime, client) = firm.connect("desk");
    let cut = runtime.block_on(client.cut()).unwrap();
    let view = client.view();
    let (_root_runtime, root) = firm.connect("root");
    let ids = runtime.block_on(root.find_symbols(&["ES".into(), "SECRET".into()])).unwrap();
    let [own, other] =
        [0, 1].map(|at| view.partition(0, zepto_core::symbols::for_cluster(ids[at].unwrap())));
    assert!(own != other && cut.has(own, 1) && !cut.has(other, 1), "{cut:?}");
}
