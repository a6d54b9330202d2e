//! Credentials with which the host signs the requests to one server. The plugin never sees them.

use super::credentials::{Credentials, DEFAULT_PROFILE};
use super::error::{GrantError, GrantPartError, SecretError};
use super::http::Origin;
use super::secret::{read_file, read_line};
use core::fmt;
use core::str::FromStr;
use std::path::PathBuf;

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
    /// The temporary keys of a role.
    Role(Role),
}

/// An AWS role that the node assumes with a web identity token, such as that of a Kubernetes pod.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Role {
    /// Its name at AWS.
    pub arn: String,
    /// The token service, STS. It is the only server that gets the token.
    pub service: Origin,
    token: PathBuf,
}

/// The secret with which the node authenticates. It has no `Debug`, so that it cannot get into a
/// log.
pub enum Identity {
    /// A key.
    Key(Credentials),
    /// A token, which STS exchanges for a key of the role.
    Token(Role, String),
}

impl SigningGrant {
    /// The key or the token. A file is read each time, so that it may be rotated.
    ///
    /// # Errors
    /// The file cannot be read, or a part of the key is missing.
    pub fn read(&self) -> Result<Identity, SecretError> {
        match &self.source {
            Source::Environment => Credentials::of_environment().map(Identity::Key),
            Source::File { path, profile } => {
                let key =
                    read_file(path).and_then(|text| Ok(Credentials::of_file(&text, profile)?));
                key.map(Identity::Key)
                    .map_err(|source| SecretError::Credentials { path: path.clone(), source })
            }
            Source::Role(role) => match read_line(&role.token) {
                Ok(token) => Ok(Identity::Token(role.clone(), token)),
                Err(source) => Err(SecretError::Token { path: role.token.clone(), source }),
            },
        }
    }
}

impl FromStr for Role {
    type Err = GrantPartError;

    fn from_str(text: &str) -> Result<Self, GrantPartError> {
        let (arn, rest) =
            text.split_once(";token=").ok_or(GrantPartError::IncompleteRole("token"))?;
        let (token, url) =
            rest.rsplit_once(";sts=").ok_or(GrantPartError::IncompleteRole("token service"))?;
        Ok(Self { arn: arn.into(), service: url.parse()?, token: token.into() })
    }
}

impl FromStr for SigningGrant {
    type Err = GrantError;

    fn from_str(text: &str) -> Result<Self, GrantError> {
        let wrong = |source| GrantError::Signing { text: text.into(), source };
        let (scope, rest) =
            text.split_once('=').ok_or_else(|| wrong(GrantPartError::Missing("credentials")))?;
        let is_word = |word: &str| {
            !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
        };
        let scope = scope.split_once('/').filter(|(one, other)| is_word(one) && is_word(other));
        let (region, service) =
            scope.ok_or_else(|| wrong(GrantPartError::Missing("valid region and service")))?;
        let (source, url) =
            rest.rsplit_once('@').ok_or_else(|| wrong(GrantPartError::Missing("origin")))?;
        let source = match source.strip_prefix("file:").filter(|file| !file.is_empty()) {
            Some(file) => {
                let (path, profile) = file.rsplit_once('#').unwrap_or((file, DEFAULT_PROFILE));
                Source::File { path: path.into(), profile: profile.into() }
            }
            None if source == "env" => Source::Environment,
            None if let Some(role) = source.strip_prefix("role:") => {
                Source::Role(role.parse().map_err(wrong)?)
            }
            None => return Err(wrong(GrantPartError::Missing("credentials"))),
        };
        let origin = url.parse().map_err(|error| wrong(GrantPartError::Url(error)))?;
        Ok(Self { region: region.into(), service: service.into(), origin, source })
    }
}

impl fmt::Display for SigningGrant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}=", self.region, self.service)?;
        match &self.source {
            Source::Environment => f.write_str("env")?,
            Source::File { path, profile } => write!(f, "file:{}#{profile}", path.display())?,
            Source::Role(Role { arn, service, token }) => {
                write!(f, "role:{arn};token={};sts={service}", token.display())?;
            }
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
            read.map_err(|error| error.to_string()).map(|identity| match identity {
                Identity::Key(key) => (key.id, key.secret, key.token),
                Identity::Token(..) => panic!("a file has a key"),
            })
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
            "r/s3=role:a;token=/t@https://a",
            "r/s3=file:@https://a",
            "r/s3=/x@https://a",
            "r/s3=env@https://a/path",
        ] {
            assert!(text.parse::<SigningGrant>().is_err(), "{text}");
        }
    }
}
