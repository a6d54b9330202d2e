//! The version and the commit of the program, in `--version`, `status` and `member list`.

use serde_json::{Value, json};
use zepto_tests::harness::{Cluster, Host, SOON, eventually, run};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const SMALL: &[&str] = &["--partition-bits", "4"];

#[test]
fn status_names_the_same_build_as_the_program() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = Host::start("a", &directory.path().join("a"), &[], SMALL);
    let status = node.status();
    assert_eq!(status["version"], VERSION, "{status}");
    let build = match status.get("commit").expect("a field").as_str() {
        Some(commit) => format!("{VERSION} ({commit})"),
        None => VERSION.to_owned(),
    };
    let printed = run(["--version"], SOON).code(0).stdout;
    assert_eq!(printed, format!("zepto-host {build}\n"));
    let text = node.run(&["status"]).code(0).stdout;
    assert!(text.contains(&format!("program    {build} over ")), "{text}");
}

/// The version of each member, by its name.
#[track_caller]
fn versions(at: &Host) -> Value {
    let list = at.run(&["member", "list", "--json"]).code(0).json();
    let mut versions = json!({});
    for member in list.as_array().expect("members") {
        let name = member["name"].as_str().expect("a name");
        versions[name] = member.get("version").expect("a field").clone();
    }
    versions
}

#[test]
fn member_list_has_the_version_of_each_node_that_answers() {
    let mut cluster = Cluster::start(SMALL);
    let all = json!({"a": VERSION, "b": VERSION, "c": VERSION});
    eventually("all versions are listed", SOON, || {
        (versions(cluster.get("a")) == all).then_some(())
    });
    cluster.take("c").kill();
    let rest = json!({"a": VERSION, "b": VERSION, "c": null});
    eventually("c has no version", SOON, || (versions(cluster.get("a")) == rest).then_some(()));
    let text = cluster.get("a").run(&["member", "list"]).code(0).stdout;
    for (first, version) in [("MEMBER ", "VERSION"), ("a ", VERSION), ("c ", "-")] {
        let line = text.lines().find(|line| line.starts_with(first)).expect("a line");
        assert_eq!(line.split_whitespace().nth_back(1), Some(version), "{text}");
    }
}
