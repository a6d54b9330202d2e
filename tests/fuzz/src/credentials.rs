//! Files like `~/.aws/credentials`: a key is whole, and comes from its own profile.

use zepto_plugin::grant::Credentials;

use crate::Target;

/// The target.
pub const TARGET: Target =
    Target { name: "credentials", run, seeds, bytes_fixed: 16 << 10, bytes_per_byte: 64 };

const LAST: &str = "[last]\naws_access_key_id=1\naws_secret_access_key=2\naws_session_token=3";

/// Reads any text as such a file, alone and with one more profile behind it.
pub fn run(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let longer = format!("{text}\n{LAST}");
    for profile in ["default", "other"] {
        let read = Credentials::of_file(&text, profile);
        assert!(read == Credentials::of_file(&longer, profile), "another profile changes nothing");
        let Ok(Credentials { id, secret, token }) = read else { continue };
        for part in [id, secret].into_iter().chain(token) {
            assert!(!part.is_empty() && part == part.trim());
            assert!(text.lines().any(|line| line.trim_end().ends_with(&part)));
        }
    }
    if !text.contains("last") {
        let key = Credentials::of_file(&longer, "last").expect("a key");
        assert_eq!((&*key.id, &*key.secret, key.token.as_deref()), ("1", "2", Some("3")));
    }
}

fn seeds() -> Vec<Vec<u8>> {
    let first = "\u{feff}AWS_ACCESS_KEY_ID = a\r\n# old\r\naws_secret_access_key = b=\r\n";
    let [default, other] = ["default", " other "].map(|name| LAST.replace("last", name));
    [format!("{first}{other}"), format!("{other}\n{default}")].map(String::into_bytes).into()
}
