//! The data directory: its identity, and what it refuses without changing a file.

use super::*;
use std::os::unix::fs::{PermissionsExt, symlink};
use tempfile::TempDir;
use zepto_cluster::member_settings::MemberSettings;

fn scratch() -> (TempDir, PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("data");
    (directory, path)
}

fn names(path: &Path) -> Vec<String> {
    let entries = fs::read_dir(path).unwrap().map(|e| e.unwrap().file_name());
    let mut names: Vec<String> = entries.map(|name| name.into_string().unwrap()).collect();
    names.sort();
    names
}

fn with_identity(text: &str) -> (TempDir, PathBuf) {
    let (directory, path) = scratch();
    fs::create_dir(&path).unwrap();
    fs::write(path.join(IDENTITY_FILE), text).unwrap();
    (directory, path)
}

#[test]
fn missing_directory_is_created_private() {
    let (_directory, path) = scratch();
    let data = DataDir::open(&path, "a").unwrap();
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o700);
    assert_eq!(names(&path), [IDENTITY_FILE, LOCK_FILE]);
    assert_eq!((data.node(), data.cluster(), data.incarnation()), ("a", None, Incarnation(0)));
    assert!(!data.has_log().unwrap());
    fs::write(data.log_path(), b"").unwrap();
    assert!(data.has_log().unwrap());
}

/// The incarnation grows even if the clock goes back.
#[test]
fn incarnation_grows_across_restarts() {
    let (_directory, path) = scratch();
    let mut last = Incarnation(0);
    for now in [1000, 5000, 10, 5001, 0, u64::from(u32::MAX)] {
        let mut data = DataDir::open(&path, "a").unwrap();
        assert_eq!(data.incarnation(), last, "what was issued is on disk");
        let next = data.next_incarnation(now).unwrap();
        assert!(next > last && next.0 >= now, "{next} after {last} at {now}");
        last = next;
    }
}

#[test]
fn incarnation_out_of_range_is_refused() {
    let (_directory, path) = scratch();
    let mut data = DataDir::open(&path, "a").unwrap();
    let far = data.next_incarnation(u64::MAX);
    assert!(matches!(far, Err(DataDirError::Invalid(_))));
    data.next_incarnation(i64::MAX as u64).unwrap();
    assert!(matches!(data.next_incarnation(1), Err(DataDirError::Invalid(_))));
    drop(data);
    assert_eq!(DataDir::open(&path, "a").unwrap().incarnation(), Incarnation(i64::MAX as u64));
}

#[test]
fn cluster_is_set_once() {
    let (_directory, path) = scratch();
    let mut data = DataDir::open(&path, "a").unwrap();
    assert!(matches!(data.set_cluster(0), Err(DataDirError::Invalid(_))));
    data.set_cluster(0xABC).unwrap();
    data.set_cluster(0xABC).unwrap();
    drop(data);
    let mut data = DataDir::open(&path, "a").unwrap();
    assert_eq!(data.cluster(), Some(0xABC));
    let text = data.set_cluster(0xDEF).unwrap_err().to_string();
    assert!(text.contains(&format!("{:032x}", 0xABC)), "{text}");
    assert!(text.contains(&format!("{:032x}", 0xDEF)), "{text}");
    assert_eq!(data.cluster(), Some(0xABC));
}

#[test]
fn directory_in_use_is_refused() {
    let (_directory, path) = scratch();
    let first = DataDir::open(&path, "a").unwrap();
    let error = DataDir::open(&path, "a").unwrap_err();
    assert!(error.to_string().ends_with("in use by another zepto-host"), "{error}");
    drop(first);
    DataDir::open(&path, "a").unwrap();
}

#[test]
fn directory_of_other_node_is_refused() {
    let (_directory, path) = scratch();
    drop(DataDir::open(&path, "a").unwrap());
    let text = DataDir::open(&path, "b").unwrap_err().to_string();
    assert!(text.contains(r#"node "a""#) && text.contains(r#"node "b""#), "{text}");
    assert_eq!(DataDir::open(&path, "a").unwrap().node(), "a");
}

#[test]
fn foreign_directory_stays_unchanged() {
    for files in [&["notes.txt"][..], &[LOG_FILE], &[LOCK_FILE, "other"], &[IDENTITY_NEW_FILE]] {
        let (_directory, path) = scratch();
        fs::create_dir(&path).unwrap();
        files.iter().for_each(|file| fs::write(path.join(file), b"theirs").unwrap());
        let before = names(&path);
        let error = DataDir::open(&path, "a").unwrap_err();
        assert!(error.to_string().contains("not a zepto data directory"), "{error}");
        assert_eq!(names(&path), before);
    }
}

#[test]
fn interrupted_first_start_is_retried() {
    for files in [&[][..], &[LOCK_FILE], &[LOCK_FILE, IDENTITY_NEW_FILE]] {
        let (_directory, path) = scratch();
        fs::create_dir(&path).unwrap();
        files.iter().for_each(|file| fs::write(path.join(file), b"").unwrap());
        DataDir::open(&path, "a").unwrap();
        assert_eq!(names(&path), [IDENTITY_FILE, LOCK_FILE]);
    }
}

/// Most volumes of Kubernetes are ext4, and the node gets their root.
#[test]
fn root_of_a_new_volume_is_used() {
    let (_directory, path) = scratch();
    fs::create_dir_all(path.join(RECOVERED)).unwrap();
    drop(DataDir::open(&path, "a").unwrap());
    assert_eq!(names(&path), [IDENTITY_FILE, RECOVERED, LOCK_FILE]);
    assert_eq!(DataDir::open(&path, "a").unwrap().node(), "a");

    let (_directory, path) = scratch();
    fs::create_dir_all(path.join(RECOVERED)).unwrap();
    fs::write(path.join("notes.txt"), b"theirs").unwrap();
    let error = DataDir::open(&path, "a").unwrap_err();
    assert!(matches!(error, DataDirError::Foreign(_)), "{error}");
}

#[test]
fn member_settings_survive_restart() {
    let (_directory, path) = scratch();
    let file = DataDir::open(&path, "a").unwrap().member_file();
    assert_eq!(file.read(), None);
    let settings = MemberSettings { weight: 200, zone: r#"rack "2""#.into() };
    file.write(&settings).unwrap();
    assert_eq!(DataDir::open(&path, "a").unwrap().member_file().read(), Some(settings));
    for text in ["", "version = 2\nweight = 1\nzone = \"\"\n", "version = 1\n"] {
        fs::write(path.join("member.toml"), text).unwrap();
        assert_eq!(file.read(), None, "{text}");
    }
}

#[test]
fn path_of_file_is_refused() {
    let (_directory, path) = scratch();
    fs::write(&path, b"file").unwrap();
    assert!(matches!(DataDir::open(&path, "a"), Err(DataDirError::NotADirectory(p)) if p == path));
    let below = DataDir::open(&path.join("below"), "a").unwrap_err();
    assert!(matches!(below, DataDirError::Io { .. }), "{below}");
}

#[test]
fn other_version_is_not_called_corrupt() {
    let (_directory, path) = with_identity("version = 2\nshape = [1]\n");
    let error = DataDir::open(&path, "a").unwrap_err();
    assert!(matches!(error, DataDirError::Version { found: 2, .. }), "{error}");
    assert!(error.to_string().contains("version 2, this build knows version 1"), "{error}");
}

#[test]
fn corrupt_identity_names_path_and_line() {
    let good = "version = 1\nnode = \"a\"\n";
    for (text, line) in [
        (format!("{good}incarnation = \n"), 3),
        (format!("{good}incarnation = -1\n"), 3),
        (format!("{good}incarnation = 1\nextra = 2\n"), 4),
        (format!("{good}cluster = \"12\"\nincarnation = 1\n"), 3),
        (format!("{good}cluster = \"{}\"\nincarnation = 1\n", "0".repeat(32)), 3),
        (format!("{good}cluster = \"+{}\"\nincarnation = 1\n", "1".repeat(31)), 3),
        ("version = \"1\"\n".into(), 1),
        (good.into(), 1),
        (String::new(), 1),
    ] {
        let (_directory, path) = with_identity(&text);
        let error = DataDir::open(&path, "a").unwrap_err();
        assert!(matches!(error, DataDirError::Corrupt { .. }), "{text:?}: {error}");
        let place = format!("{}: line {line}: ", path.join(IDENTITY_FILE).display());
        assert!(error.to_string().starts_with(&place), "{text:?}: {error}");
        assert_eq!(names(&path), [IDENTITY_FILE], "nothing was written into it");
    }
    let (_directory, path) = with_identity("");
    for (bytes, error) in [
        (vec![0xFF, 0xFE], IdentityError::NotText),
        (vec![b'#'; CONFIG_BYTES_MAX as usize + 1], IdentityError::TooLarge),
    ] {
        fs::write(path.join(IDENTITY_FILE), bytes).unwrap();
        let found = DataDir::open(&path, "a").unwrap_err();
        assert!(matches!(found, DataDirError::Corrupt { error: e, .. } if e == error));
    }
}

#[test]
fn node_name_survives_restart() {
    for node in ["a", "node-1.example:70", r#"back\slash"quote"#, "größe", "'#=[]"] {
        let (_directory, path) = scratch();
        drop(DataDir::open(&path, node).unwrap());
        assert_eq!(DataDir::open(&path, node).unwrap().node(), node);
    }
    let (_directory, path) = scratch();
    for node in ["", "a b", "a\n", &"x".repeat(65)] {
        assert!(matches!(DataDir::open(&path, node), Err(DataDirError::Invalid(_))));
    }
    assert!(!path.exists());
}

#[test]
fn full_disk_keeps_old_identity() {
    let (_directory, path) = scratch();
    let mut data = DataDir::open(&path, "a").unwrap();
    let issued = data.next_incarnation(1000).unwrap();
    // All writes go to a device that is always full.
    symlink("/dev/full", path.join(IDENTITY_NEW_FILE)).unwrap();
    let error = data.next_incarnation(2000).unwrap_err();
    assert!(error.to_string().starts_with("cannot write"), "{error}");
    assert!(error.to_string().contains("No space left on device"), "{error}");
    assert!(data.set_cluster(1).is_err());
    assert_eq!((data.incarnation(), data.cluster()), (issued, None));
    drop(data);
    fs::remove_file(path.join(IDENTITY_NEW_FILE)).unwrap();
    let data = DataDir::open(&path, "a").unwrap();
    assert_eq!((data.incarnation(), data.cluster()), (issued, None));
}

#[test]
fn unwritable_path_is_an_error() {
    // Not writable for root either.
    let path = Path::new("/proc/zepto-data");
    let error = DataDir::open(path, "a").unwrap_err();
    assert!(error.to_string().starts_with("cannot create /proc/zepto-data: "), "{error}");
}
