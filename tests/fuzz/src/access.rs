//! The access file: a valid one can be printed and parsed again, and has only whole keys.

use zepto_node::access::AccessFile;

use crate::Target;

/// The target. A TOML document needs many small allocations.
pub const TARGET: Target =
    Target { name: "access", run, seeds, bytes_fixed: 1 << 20, bytes_per_byte: 2 << 10 };

/// Parses any text as an access file.
pub fn run(input: &[u8]) {
    let Ok(text) = core::str::from_utf8(input) else { return };
    match AccessFile::parse(text) {
        Err(error) => assert!(!error.to_string().is_empty(), "an error must have a message"),
        Ok(file) => {
            let again = file.print().and_then(|text| AccessFile::parse(&text));
            assert_eq!(again.expect("a printed file parses"), file);
            assert!(file.identities.values().all(|it| it.valid_keys().count() == it.keys.len()));
        }
    }
}

fn seeds() -> Vec<Vec<u8>> {
    let keys = format!("keys = ['{}']", "0f".repeat(32));
    let entries = [
        format!("role = 'reader'\nsymbols = ['ES*', 'a b']\ntables = [0, 255]\n{keys}"),
        format!("role = 'producer'\nexpires = '2030-01-01T00:00:00Z'\nunix_users = [7]\n{keys}"),
        "role = 'node'\ncertificate = 'a.example'".into(),
    ];
    entries.map(|it| format!("format = 1\n[identities.\"a@b\"]\n{it}\n").into_bytes()).to_vec()
}
