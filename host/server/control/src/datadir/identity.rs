//! The text of `identity.toml`: version, node, cluster and incarnation.
//!
//! The version is read first, so that a file of a later version is reported as such and not as
//! damaged. Unknown keys are an error.

use serde::Deserialize;

/// The version of the directory that this program writes, and the only one that it reads.
pub(super) const VERSION: u64 = 1;
/// The largest integer of TOML.
pub(super) const INCARNATION_MAX: u64 = i64::MAX as u64;

/// The owner of a data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Identity {
    pub node: String,
    pub cluster: Option<u128>,
    pub incarnation: u64,
}

/// What is wrong with an identity file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    /// Not UTF-8.
    #[error("the identity file is not text")]
    NotText,
    /// Much larger than any identity.
    #[error("the identity file is too large")]
    TooLarge,
    /// Not valid TOML, or not the expected keys.
    #[error("line {line}: {message}")]
    Syntax {
        /// The line, from one.
        line: usize,
        /// The error of the parser.
        message: String,
    },
    /// Not a valid cluster id.
    #[error("line {line}: a cluster id is 32 hexadecimal digits and not zero")]
    Cluster {
        /// The line, from one.
        line: usize,
    },
    /// Written by another version.
    #[error("the identity file has version {0}")]
    Version(u64),
}

#[derive(Deserialize)]
struct Versioned {
    version: u64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Text {
    #[serde(rename = "version")]
    _version: u64,
    node: String,
    cluster: Option<toml::Spanned<String>>,
    incarnation: u64,
}

impl Identity {
    pub fn parse(bytes: &[u8]) -> Result<Self, IdentityError> {
        let text = str::from_utf8(bytes).map_err(|_| IdentityError::NotText)?;
        let syntax = |error: toml::de::Error| IdentityError::Syntax {
            line: line_of(text, error.span()),
            message: error.message().to_owned(),
        };
        let Versioned { version } = toml::from_str(text).map_err(syntax)?;
        if version != VERSION {
            return Err(IdentityError::Version(version));
        }
        let found: Text = toml::from_str(text).map_err(syntax)?;
        let cluster = found.cluster.map(|cluster| {
            let error = IdentityError::Cluster { line: line_of(text, Some(cluster.span())) };
            parse_cluster(cluster.get_ref()).ok_or(error)
        });
        let node = found.node;
        let incarnation = found.incarnation;
        Ok(Self { node, cluster: cluster.transpose()?, incarnation })
    }

    /// The text of the file.
    pub fn render(&self) -> String {
        // A node name has no other characters that need an escape in a basic string.
        let node = self.node.replace('\\', "\\\\").replace('"', "\\\"");
        let cluster = self.cluster.map_or(String::new(), |id| format!("cluster = \"{id:032x}\"\n"));
        let incarnation = self.incarnation;
        format!(
            "# Written by zepto-host. Do not edit.\nversion = {VERSION}\nnode = \"{node}\"\n\
             {cluster}incarnation = {incarnation}\n"
        )
    }
}

fn parse_cluster(text: &str) -> Option<u128> {
    let digits = text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let id = digits.then(|| u128::from_str_radix(text, 16).ok())??;
    (id != 0).then_some(id)
}

/// The line in which a span begins, counted from one.
fn line_of(text: &str, span: Option<core::ops::Range<usize>>) -> usize {
    let start = span.map_or(0, |span| span.start).min(text.len());
    1 + text.bytes().take(start).filter(|byte| *byte == b'\n').count()
}
