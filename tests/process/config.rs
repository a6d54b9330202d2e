//! Configuration files: nodes read them, print them, and name mistakes in them.

use std::fs;
use zepto_tests::harness::process::zepto_host;
use zepto_tests::harness::{Host, Process, SOON, run};

#[test]
fn config_file_starts_a_node() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("zepto.toml");
    let data_dir = directory.path().join("data");
    let text = format!(
        "node_id = \"from-file\"\nlisten = \"127.0.0.1:0\"\ndata_dir = \"{}\"\n",
        data_dir.display()
    );
    fs::write(&file, text).expect("a file");
    let mut command = zepto_host(["--config"]);
    command.arg(&file).args(["--announce", "--exit-with-stdin"]);
    let node = Host::serving("from-file", Process::spawn(command));
    assert_eq!(node.status()["name"], "from-file");
    node.stop(SOON).code(0);
}

#[test]
fn printed_config_can_be_read_back() {
    let directory = tempfile::tempdir().expect("a directory");
    let data_dir = directory.path().join("data").to_string_lossy().into_owned();
    let flags = ["--node-id", "n1", "--listen", "127.0.0.1:0", "--memory", "64MiB"];
    let flags = flags.iter().chain(&["--seed", "localhost:1", "--seed", "localhost:2"]);
    let arguments = ["run", "--data-dir", &data_dir];
    let arguments = arguments.iter().chain(flags).chain(&["--profile", "fast", "--print-config"]);
    let printed = run(arguments, SOON).code(0).stdout;
    for words in ["n1", "64MiB", "localhost:2", "fast"] {
        assert!(printed.contains(words), "{words} is not in force:\n{printed}");
    }
    let file = directory.path().join("zepto.toml");
    fs::write(&file, &printed).expect("a file");
    let file = file.to_string_lossy();
    let again = run(["run", "--config", &file, "--print-config"], SOON).code(0).stdout;
    assert_eq!(again, printed);
    // A flag overrides the file.
    let arguments = ["run", "--config", &file, "--node-id", "n2", "--print-config"];
    assert!(run(arguments, SOON).code(0).stdout.contains("node_id = \"n2\""));
}

#[test]
fn config_typo_is_named_with_line() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("zepto.toml");
    let path = file.to_string_lossy().into_owned();
    let cases: [(&str, &[&str]); 8] = [
        ("node_id = \"a\"\nlisen = \"x\"\n", &["zepto.toml", "lisen", "line 2"]),
        ("[heartbeat]\nprofil = \"fast\"\n", &["profil", "line 2"]),
        ("[heartbeat]\nprofile = \"slow\"\n", &["slow", "fast"]),
        ("memory = \"lots\"\n", &["lots"]),
        ("shards = 3\n", &["shards", "1, 2, 4, 8 or 16"]),
        ("listen = \"nowhere\"\n", &["listen", "nowhere", "host:port"]),
        ("node_id = \n", &["zepto.toml", "line 1"]),
        ("[cluster]\ncopies = 5\n", &["cluster.copies"]),
    ];
    for (text, words) in cases {
        fs::write(&file, text).expect("a file");
        let data_dir = directory.path().join("data");
        let arguments = ["run", "--config", &path, "--data-dir", &data_dir.to_string_lossy()];
        run(arguments, SOON).code(2).reports(words);
        assert!(!data_dir.exists(), "a refused start makes no directory: {text}");
    }
    run(["run", "--config", "absent.toml"], SOON).code(2).reports(&["absent.toml"]);
}
