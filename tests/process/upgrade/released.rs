//! Earlier releases: what their programs wrote, which is in `tests/released/`, and the programs
//! themselves, if this machine has them.

use serde_json::Value;
use std::fs;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use zepto_tests::harness::skipped;

/// A release.
#[derive(Clone, Copy, Debug)]
pub struct Release {
    /// Its commit.
    pub commit: &'static str,
    /// What its program calls itself.
    pub name: &'static str,
}

/// The name of the release under test.
pub const NEW: &str = env!("CARGO_PKG_VERSION");

/// The first release.
pub const FIRST: Release = Release { commit: "eb433a1", name: "0.1.0" };
/// The second release, which is the first with snapshots.
pub const SECOND: Release = Release { commit: "f45f639", name: "0.1.0" };
/// The third release, which is the first with journals and exports.
pub const THIRD: Release = Release { commit: "b4bf8ba", name: "0.1.0" };
/// The fourth release, which is the first that evicts ticks to its disks.
pub const FOURTH: Release = Release { commit: "a804c21", name: "0.2.0" };
/// The fifth release, which is the first with named tables, transforms and roles.
pub const FIFTH: Release = Release { commit: "2f7e894d", name: "0.3.0" };
/// All releases, the oldest first.
pub const ALL: [Release; 5] = [FIRST, SECOND, THIRD, FOURTH, FIFTH];

impl Release {
    /// The path of a file that this release wrote.
    pub fn file(self, name: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("released").join(self.commit).join(name)
    }

    /// What this release answered to `query summary` before its night.
    pub fn summary(self) -> Value {
        let text = fs::read(self.file("summary.json")).expect("a file");
        serde_json::from_slice(&text).expect("JSON")
    }

    /// The lines of the file `NAME.csv.zst`.
    pub fn lines(self, name: &str) -> Vec<String> {
        let bytes = decompress(&self.file(&format!("{name}.csv.zst")));
        let text = String::from_utf8(bytes).expect("text");
        text.lines().map(Into::into).collect()
    }

    /// Unpacks the archive `NAME.tar.zst` into a directory.
    #[track_caller]
    pub fn unpack(self, name: &str, directory: &Path) {
        let archive = decompress(&self.file(&format!("{name}.tar.zst")));
        let mut tar = Command::new("tar");
        tar.args(["-xmf", "-", "--no-same-owner", "-C"]).arg(directory).stdin(Stdio::piped());
        let mut tar = tar.spawn().expect("tar");
        tar.stdin.take().expect("a pipe").write_all(&archive).expect("tar reads it");
        assert!(tar.wait().expect("tar").success(), "{name} of {}", self.commit);
    }

    /// The program, if this machine has it. It is unpacked once for all tests.
    pub fn program(self) -> Option<PathBuf> {
        let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../shared/released");
        let packed = released.join(self.commit).join("zepto-host.zst");
        if !packed.exists() {
            skipped("released programs: there is no ../shared/released beside the repository");
            return None;
        }
        let directory = Path::new(env!("CARGO_TARGET_TMPDIR"));
        let program = directory.join(format!("zepto-host-{}", self.commit));
        if !program.exists() {
            let mut file = tempfile::NamedTempFile::new_in(directory).expect("a file");
            file.write_all(&decompress(&packed)).expect("room");
            let new = file.into_temp_path();
            fs::set_permissions(&new, fs::Permissions::from_mode(0o755)).expect("a program");
            new.persist(&program).expect("a name");
        }
        Some(program)
    }
}

fn decompress(file: &Path) -> Vec<u8> {
    zstd::decode_all(fs::File::open(file).expect("a file")).expect("a whole file")
}
