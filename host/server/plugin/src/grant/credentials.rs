//! Keys of AWS, as the environment and files like `~/.aws/credentials` have them.

use super::error::{IncompleteProfile, SecretError};

/// The profile of a file, unless the grant names another one.
pub(super) const DEFAULT_PROFILE: &str = "default";

/// An access key. It has no `Debug`, so that it cannot get into a log.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    /// Its id.
    pub id: String,
    /// Its secret.
    pub secret: String,
    /// The session token of a temporary key.
    pub token: Option<String>,
}

impl Credentials {
    pub(super) fn of_environment() -> Result<Self, SecretError> {
        let read = credentials(|key| std::env::var(key.to_ascii_uppercase()).ok());
        read.map_err(|key| SecretError::VariableNotSet(key.to_ascii_uppercase()))
    }

    /// The key of a profile in the text of a file.
    ///
    /// # Errors
    /// A part of the key is missing.
    pub fn of_file(text: &str, profile: &str) -> Result<Self, IncompleteProfile> {
        let read = credentials(|key| value_in(text, profile, key).map(str::to_owned));
        read.map_err(|key| IncompleteProfile { key, profile: profile.into() })
    }
}

/// The credentials from the values of their keys, or the key that is missing.
fn credentials(value: impl Fn(&str) -> Option<String>) -> Result<Credentials, &'static str> {
    let value = |key| value(key).map(|text| text.trim().to_owned()).filter(|text| !text.is_empty());
    let needed = |key| value(key).ok_or(key);
    Ok(Credentials {
        id: needed("aws_access_key_id")?,
        secret: needed("aws_secret_access_key")?,
        token: value("aws_session_token"),
    })
}

/// The value of a key in a profile. Lines above the first heading belong to the default profile.
fn value_in<'a>(text: &'a str, profile: &str, key: &str) -> Option<&'a str> {
    let mut heading = DEFAULT_PROFILE;
    text.trim_start_matches('\u{feff}').lines().map(str::trim).find_map(|line| {
        if let Some((name, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            heading = name.trim();
        }
        let (name, value) = line.split_once('=')?;
        (heading == profile && name.trim().eq_ignore_ascii_case(key)).then_some(value)
    })
}
