//! Credentials with which the host signs the requests to one server. The plugin never sees them.

use super::http::{Origin, Target};
use super::secret::read_file;
use core::fmt;
use core::str::FromStr;
use std::path::PathBuf;

/// The profile of a file, unless the grant names another one.
const DEFAULT_PROFILE: &str = "default";

/// The signing of requests to one origin, with Signature Version 4 of AWS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SigningGrant {
    /// The region, such as `eu-west-1`.
    pub region: String,
    /// The service, such as `s3`.
    pub service: String,
    /// The only origin whose requests are signed.
    pub origin: Origin,
    source: Source,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Source {
    /// The variables `AWS_ACCESS_KEY_ID` and so on.
    Environment,
    /// A profile in a file like `~/.aws/credentials`.
    File { path: PathBuf, profile: String },
}

/// A key. It cannot be printed.
pub struct Credentials {
    /// Its id.
    pub id: String,
    /// Its secret.
    pub secret: String,
    /// The session token of a temporary key.
    pub token: Option<String>,
}

impl SigningGrant {
    /// The credentials. A file is read each time, so that they may be rotated.
    ///
    /// # Errors
    /// The file cannot be read, or a part of the key is missing.
    pub fn read(&self) -> Result<Credentials, String> {
        let Source::File { path, profile } = &self.source else {
            let read = credentials(|key| std::env::var(key.to_ascii_uppercase()).ok());
            return read.map_err(|key| format!("{} is not set", key.to_ascii_uppercase()));
        };
        let failed = |text: String| format!("credentials {}: {text}", path.display());
        let text = read_file(path).map_err(failed)?;
        let read = credentials(|key| value_in(&text, profile, key).map(str::to_owned));
        read.map_err(|key| failed(format!("there is no line `{key} = ...` under [{profile}]")))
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

impl FromStr for SigningGrant {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = |why: &str| {
            format!(
                "grant sigv4={text}: {why}; write sigv4=eu-west-1/s3=file:PATH@https://host:443, \
                 or env in place of file:PATH"
            )
        };
        let (scope, rest) = text.split_once('=').ok_or_else(|| wrong("no credentials"))?;
        let is_word = |word: &str| {
            !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
        };
        let scope = scope.split_once('/').filter(|(one, other)| is_word(one) && is_word(other));
        let (region, service) = scope.ok_or_else(|| wrong("no valid region and service"))?;
        let (source, url) = rest.rsplit_once('@').ok_or_else(|| wrong("no origin"))?;
        let source = match source.strip_prefix("file:").filter(|file| !file.is_empty()) {
            Some(file) => {
                let (path, profile) = file.rsplit_once('#').unwrap_or((file, DEFAULT_PROFILE));
                Source::File { path: path.into(), profile: profile.into() }
            }
            None if source == "env" => Source::Environment,
            None => return Err(wrong("no credentials")),
        };
        let target: Target = url.parse().map_err(|error: String| wrong(&error))?;
        if target.path_and_query != "/" {
            return Err(wrong("leave out the path after the origin"));
        }
        Ok(Self { region: region.into(), service: service.into(), origin: target.origin, source })
    }
}

impl fmt::Display for SigningGrant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}=", self.region, self.service)?;
        match &self.source {
            Source::Environment => f.write_str("env")?,
            Source::File { path, profile } => write!(f, "file:{}#{profile}", path.display())?,
        }
        write!(f, "@{}", self.origin)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_come_from_their_profile() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("credentials");
        let read = |profile: &str| {
            let text = format!("r/s3=file:{}{profile}@https://a", path.display());
            let read = text.parse::<SigningGrant>().unwrap().read();
            read.map(|key| (key.id, key.secret, key.token))
        };
        assert!(read("").unwrap_err().contains("No such file"));
        let text = "\u{feff}AWS_ACCESS_KEY_ID=a\r\n# aws_secret_access_key = old\r\n\
                    aws_secret_access_key = b=\r\n[ other ]\naws_access_key_id = c\n\
                    aws_secret_access_key = d\naws_session_token = e\n[half]\n\
                    aws_access_key_id = f\naws_secret_access_key =\n";
        std::fs::write(&path, text).unwrap();
        assert_eq!(read(""), Ok(("a".into(), "b=".into(), None)));
        assert_eq!(read("#other"), Ok(("c".into(), "d".into(), Some("e".into()))));
        let error = read("#half").unwrap_err();
        assert!(error.ends_with("`aws_secret_access_key = ...` under [half]"), "{error}");
    }

    #[test]
    fn invalid_signing_grants_are_refused() {
        for text in [
            "",
            "r/s3",
            "r=env@https://a",
            "r r/s3=env@https://a",
            "r/s3=env",
            "r/s3=file:@https://a",
            "r/s3=/x@https://a",
            "r/s3=env@https://a/path",
        ] {
            assert!(text.parse::<SigningGrant>().is_err(), "{text}");
        }
    }
}
