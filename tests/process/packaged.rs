//! The configuration of the Debian package over several nights: the journal keeps the ticks, and
//! the snapshots of stops do not fill the disk.

use super::journal::{assert_rows, feed};
use super::nights::{damage, saved};
use super::upgrade::released::{FIFTH, THIRD};
use super::upgrade::{assert_refused, node_of, spawn, wait_balanced_with};
use rustix::process::Signal;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use zepto_tests::harness::cluster::wait_balanced;
use zepto_tests::harness::{Host, LONG, Site, binary, data, eventually, run, system};

/// Rows that each day adds.
const DAY: u64 = 5_000;

#[test]
fn packaged_configuration_keeps_two_stops() {
    let directory = tempfile::tempdir().expect("a directory");
    let home = directory.path();
    let packaged = include_str!("../../packaging/deb/node.toml");
    let text = packaged.replace("/var/lib/zepto", home.to_str().expect("a path"));
    let config = home.join("node.toml");
    let file = home.join("ticks.csv");
    fs::write(&config, text.replace(":9900", ":0")).expect("a file");
    let stops = || system::entries(&home.join("snapshots")).len();
    for day in 0..6 {
        let more = ["--config", config.to_str().expect("a path")];
        let node = Host::start("a", &home.join("node"), &[], &more);
        node.wait_ready();
        assert_eq!(node.summary(), data::made_summary(0..day * DAY));
        if day > 0 {
            eventually("earlier stops are deleted", LONG, || (stops() == 1).then_some(()));
        }
        data::write_made(&file, 0..(day + 1) * DAY);
        run(["feed", file.to_str().expect("a path"), "--to", &node.address], LONG).code(0);
        node.stop(LONG).code(0);
        assert_eq!(stops(), if day == 0 { 1 } else { 2 });
    }
}

/// The package replaces the program while its node runs, keeps the configuration, and restarts
/// nothing. The operator restarts one node too early, and then takes the right steps.
#[test]
fn packaged_cluster_is_upgraded_by_a_stop_of_all_nodes() {
    let Some(old) = FIFTH.program() else { return };
    let site = Site::new(3);
    let installed = site.path().join("zepto-host");
    let install = |program: &Path| {
        let new = installed.with_extension("new");
        symlink(program, &new).and_then(|()| fs::rename(new, &installed)).expect("a link");
    };
    let start = |place: usize, seeds: usize| {
        let node = &site.nodes[place];
        let config = site.path().join(&node.name).with_extension("toml");
        let text = include_str!("../../packaging/deb/node.toml").replace(":9900", ":0");
        let text = text.replace("/var/lib/zepto", node.folder.to_str().expect("a path"));
        fs::write(&config, text).expect("a file");
        let seeds = Vec::from_iter(site.nodes[..seeds].iter().map(|it| it.address.as_str()));
        let more = ["--listen", &node.address, "--config", config.to_str().expect("a path")];
        node_of(&installed, site.path(), &node.name, &seeds, &more)
    };
    let serving = |place: usize, process| Host::serving(&site.nodes[place].name, process);
    let at = site.nodes[0].address.as_str();
    let file = site.path().join("ticks.csv");
    let feed = |program: &Path, day: u64| {
        data::write_made(&file, 0..day * DAY);
        let feed = spawn(program, &["feed", file.to_str().expect("a path"), "--json", "--to", at]);
        assert_eq!(feed.wait(LONG).code(0).acknowledged(), DAY);
    };
    install(&old);
    let mut nodes = Vec::from_iter(site.all().map(|it| serving(it, start(it, it))));
    wait_balanced_with(|| spawn(&old, &["status", "--json", "--at", at]).wait(LONG));
    feed(&old, 1);

    install(&binary::path());
    nodes.remove(2).stop(LONG).code(0);
    // systemd starts a node again that has failed.
    (0..2).for_each(|_| assert_refused(start(2, 3).wait(LONG), FIFTH));
    feed(&old, 2);

    nodes.into_iter().for_each(|node| drop(node.stop(LONG).code(0)));
    let starting = Vec::from_iter(site.all().map(|place| start(place, 3)));
    let nodes = Vec::from_iter(site.all().zip(starting).map(|(it, process)| serving(it, process)));
    nodes.iter().for_each(|node| wait_balanced(node, 3));
    assert_eq!(nodes[2].summary(), data::made_summary(0..2 * DAY));
    feed(&installed, 3);
}

/// A cluster with history and the default memory. Nodes whose ticks exceed that write no stops.
fn roomy(nodes: usize) -> Site {
    let mut site = Site::small(nodes);
    site.nodes[0].more.push("--history=on".into());
    site.started()
}

/// Feeds the rows of a day, and stops all nodes.
#[track_caller]
fn end_day(site: &mut Site, day: u64) {
    feed(site, day * DAY);
    assert!(site.end(site.all(), Signal::TERM));
}

#[track_caller]
fn morning(site: &mut Site) {
    site.start(site.all());
    site.wait_calm();
}

#[track_caller]
fn wait_stops(site: &mut Site, most: usize) {
    site.until("earlier stops are deleted", |site| {
        site.all().all(|node| saved(site, node).len() <= most).then_some(())
    });
}

#[test]
fn stops_of_three_nodes_rotate() {
    let mut site = roomy(3);
    for day in 1..=4 {
        end_day(&mut site, day);
        morning(&mut site);
        wait_stops(&mut site, 1);
        assert_rows(&mut site, day * DAY);
    }
}

#[test]
fn stops_stay_while_the_newest_is_damaged() {
    let mut site = roomy(1);
    end_day(&mut site, 1);
    morning(&mut site);
    end_day(&mut site, 2);
    damage(&site, 0);
    morning(&mut site);
    site.until("a warning", |site| site.nodes[0].log().contains("is not intact").then_some(()));
    assert_eq!(saved(&site, 0).len(), 2);
    end_day(&mut site, 3);
    morning(&mut site);
    wait_stops(&mut site, 1);
}

/// A node whose data directory of the first day was put back after three more days, and the last
/// stop of those days.
fn put_back() -> (Site, String) {
    let mut site = roomy(1);
    end_day(&mut site, 1);
    let data = site.path().join("a");
    let copy = site.path().join("copy");
    let [from, to] = [&data, &copy].map(|path| path.to_str().expect("a path"));
    assert!(system::works("cp", &["-a", from, to]));
    for day in 2..=4 {
        morning(&mut site);
        wait_stops(&mut site, 1);
        end_day(&mut site, day);
    }
    fs::remove_dir_all(&data).and_then(|()| fs::rename(copy, data)).expect("a directory");
    let last = saved(&site, 0).pop().expect("a stop");
    morning(&mut site);
    (site, last)
}

/// Runs nights from the fifth day on, until stops rotate again. Returns those that are left.
#[track_caller]
fn go_on(site: &mut Site) -> Vec<String> {
    for day in 5..=10 {
        end_day(site, day);
        morning(site);
    }
    let stop = saved(site, 0).pop().expect("a stop");
    end_day(site, 11);
    morning(site);
    site.until("a rotation", |site| Some(saved(site, 0)).filter(|left| !left.contains(&stop)))
}

#[test]
fn stop_stays_that_an_older_data_directory_does_not_know() {
    let (mut site, last) = put_back();
    assert!(go_on(&mut site).contains(&last));
}

#[test]
fn stop_of_an_older_data_directory_stays_when_its_journal_is_lost() {
    let (mut site, _) = put_back();
    end_day(&mut site, 2);
    let own = saved(&site, 0).pop().expect("a stop");
    fs::remove_dir_all(site.path().join("a/journal")).expect("a journal");
    morning(&mut site);
    assert!(go_on(&mut site).contains(&own));
}

/// The stops that the last release without rotation collects in three days. On the third one,
/// `third_day` runs.
fn collected(third_day: impl Fn(&Site)) -> Option<(Site, Vec<String>)> {
    let mut site = Site::small(1);
    site.program = THIRD.program()?;
    let mut site = site.started();
    for day in 1..=3 {
        morning(&mut site);
        if day == 3 {
            third_day(&site);
        }
        end_day(&mut site, day);
    }
    let stops = saved(&site, 0);
    assert_eq!(stops.len(), 3);
    site.program = binary::path();
    Some((site, stops))
}

#[test]
fn collected_stops_are_deleted_if_the_newest_has_their_ticks() {
    let Some((mut site, stops)) = collected(|_| ()) else { return };
    morning(&mut site);
    wait_stops(&mut site, 1);
    assert_eq!(saved(&site, 0), stops[2..]);
    assert_rows(&mut site, 3 * DAY);
}

#[test]
fn collected_stops_stay_if_only_they_have_some_ticks() {
    let delete = |site: &Site| drop(site.run(0, &["delete", "S1", "--yes"]).code(0));
    let Some((mut site, stops)) = collected(delete) else { return };
    for day in 4..=5 {
        morning(&mut site);
        end_day(&mut site, day);
    }
    morning(&mut site);
    // The stop of the fourth day goes.
    wait_stops(&mut site, stops.len() + 1);
    assert_eq!(saved(&site, 0)[..stops.len()], stops);
}
