//! A feed that an earlier release has begun continues by the rules of that release.

use super::open;
use super::released::{FIFTH, FOURTH, Release, SECOND, THIRD};
use zepto_tests::harness::{LONG, Site, system};

/// The release has fed the first rows of each file `N.csv` into table N, and the whole file into
/// the next table. A file that has grown is the same to the cluster as one whose feed was
/// interrupted. `differs` says that the release made other ticks of each file than a new feed does.
fn check_continued(release: Release, differs: bool) {
    let mut site = Site::small(1);
    release.unpack("feeds", site.path());
    open(&mut site);
    let folder = site.path().join("files");
    let names = system::entries(&folder);
    assert!(names.len() >= 3, "{names:?}");
    for name in names {
        let table: u16 = name.trim_end_matches(".csv").parse().expect("a number");
        let feed = |table: u16, more: &[&str]| {
            let table = format!("--table={table}");
            let run = |zone: &[&str]| {
                site.feed_with(&folder.join(&name), &[&[&*table], more, zone].concat()).wait(LONG)
            };
            let fed = run(&[]);
            // Earlier releases took times without a zone for UTC.
            if fed.stderr.contains("--timezone UTC") { run(&["--timezone=UTC"]) } else { fed }
                .code(0);
        };
        // The last column counts the ticks of a partition.
        let stored = |table: u16| {
            let all = site.run(0, &["export", &format!("--table={table}")]).code(0).stdout;
            Vec::from_iter(all.lines().filter_map(|it| Some(it.rsplit_once(',')?.0.to_owned())))
        };
        let whole = stored(table + 1);
        let begun = stored(table).len();
        assert!(1 < begun && begun <= whole.len(), "{name} has {begun} lines");
        for _ in 0..2 {
            feed(table, &[]);
            assert_eq!(stored(table), whole, "{name}");
        }
        feed(table + 20, &[]);
        let new = stored(table + 20);
        assert!(!differs || new != whole, "{name}");
        for overlap in ["--overlap=replace", "--overlap=append"] {
            feed(table, &[overlap]);
            assert_eq!(stored(table), new, "{name} {overlap}");
        }
    }
}

#[test]
fn feed_of_the_second_release_continues_with_its_rows() {
    check_continued(SECOND, false);
}

#[test]
fn feed_of_the_third_release_continues_with_its_rows() {
    check_continued(THIRD, true);
}

#[test]
fn feed_of_the_fourth_release_continues_with_its_rows() {
    check_continued(FOURTH, true);
}

#[test]
fn feed_of_the_fifth_release_continues_with_its_rows() {
    check_continued(FIFTH, false);
}
