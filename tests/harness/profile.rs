//! Where cargo puts what it builds. Test programs outside this package include this file.

use std::path::PathBuf;

/// The folder of the profile that the running test was built with, such as `target/debug`.
///
/// # Panics
/// When the test is not in `PROFILE/build/PACKAGE/HASH/out`. After a change of cargo's layout,
/// tests would otherwise find no library, and skip their work.
pub fn folder() -> PathBuf {
    let test = std::env::current_exe().expect("a running test");
    let build = test.ancestors().nth(4).filter(|it| it.ends_with("build"));
    let profile = build.and_then(|build| build.parent());
    profile.unwrap_or_else(|| panic!("{} is not where cargo puts tests", test.display())).into()
}
