//! Secrets that the host fills into requests. The plugin knows their names, never their bytes.

use super::error::{GrantError, GrantPartError, SecretError, SecretFileError};
use super::http::Origin;
use core::fmt;
use core::str::FromStr;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use zepto_core::limits::PLUGIN_SECRET_BYTES_MAX;

/// A secret for one origin. It is in a file, which is read again for each request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretGrant {
    /// The name that the plugin uses for it.
    pub name: String,
    /// The only origin that it is sent to.
    pub origin: Origin,
    path: PathBuf,
}

/// The text of a file with secrets.
pub(super) fn read_file(path: &Path) -> Result<String, SecretFileError> {
    let file = File::open(path)?;
    let mut text = String::new();
    let mut limited = file.take(PLUGIN_SECRET_BYTES_MAX + 1);
    limited.read_to_string(&mut text)?;
    if text.len() as u64 > PLUGIN_SECRET_BYTES_MAX {
        return Err(SecretFileError::TooLarge);
    }
    Ok(text)
}

/// The only line of a file with a secret, without white space around it.
pub(super) fn read_line(path: &Path) -> Result<String, SecretFileError> {
    let text = read_file(path)?;
    let text = text.trim();
    if text.is_empty() || text.contains(|c: char| c.is_control() || !c.is_ascii()) {
        return Err(SecretFileError::NotOneLine);
    }
    Ok(text.to_owned())
}

impl SecretGrant {
    /// The secret, without white space around it.
    ///
    /// # Errors
    /// When it cannot be read, is too long, or does not fit into a header.
    pub fn read(&self) -> Result<String, SecretError> {
        let failed = |source| SecretError::Secret {
            name: self.name.clone(),
            path: self.path.clone(),
            source,
        };
        read_line(&self.path).map_err(failed)
    }
}

impl FromStr for SecretGrant {
    type Err = GrantError;

    fn from_str(text: &str) -> Result<Self, GrantError> {
        let wrong = |source| GrantError::Secret { text: text.into(), source };
        let (name, rest) =
            text.split_once('=').ok_or_else(|| wrong(GrantPartError::Missing("name")))?;
        let rest = rest.strip_prefix("file:").ok_or_else(|| wrong(GrantPartError::SecretSource))?;
        let (path, url) =
            rest.rsplit_once('@').ok_or_else(|| wrong(GrantPartError::Missing("origin")))?;
        let origin = url.parse().map_err(|error| wrong(GrantPartError::Url(error)))?;
        let plain = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        if name.is_empty() || !name.chars().all(plain) || path.is_empty() {
            return Err(wrong(GrantPartError::SecretName));
        }
        Ok(Self { name: name.into(), origin, path: path.into() })
    }
}

impl fmt::Display for SecretGrant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}=file:{}@{}", self.name, self.path.display(), self.origin)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_is_one_line_of_a_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("token");
        let grant: SecretGrant = format!("t=file:{}@https://a:1", path.display()).parse().unwrap();
        assert!(grant.read().unwrap_err().to_string().contains("No such file"));
        for (content, secret) in
            [("abc\n", Ok("abc")), (" a b ", Ok("a b")), ("", Err(())), ("a\r\nb", Err(()))]
        {
            std::fs::write(&path, content).unwrap();
            assert_eq!(grant.read().as_deref().map_err(|_| ()), secret, "{content:?}");
        }
        std::fs::write(&path, "x".repeat(PLUGIN_SECRET_BYTES_MAX as usize + 1)).unwrap();
        assert!(grant.read().unwrap_err().to_string().contains("more than"));
    }

    #[test]
    fn invalid_secret_grants_are_refused() {
        for text in [
            "",
            "t",
            "t=/x@https://a",
            "t=file:/x",
            "=file:/x@https://a",
            "t t=file:/x@https://a",
            "t=file:/x@https://a/path",
            "t=file:/x@a",
            "t=file:@https://a",
        ] {
            assert!(text.parse::<SecretGrant>().is_err(), "{text}");
        }
    }
}
