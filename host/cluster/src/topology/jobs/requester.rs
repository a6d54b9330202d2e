//! Who asked for a job.

use serde::{Deserialize, Serialize};

/// Precedes the name of a plugin in the text.
const PLUGIN: &str = "plugin ";

/// Who asked for a job. The log and the messages have it as a text, which only this file reads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum Requester {
    /// The cluster began it by itself.
    Cluster,
    /// The migration strategy of this name.
    Plugin(String),
    /// The operator of this name.
    Operator(String),
}

impl Requester {
    /// Its text; empty for the cluster.
    pub fn text(&self) -> String {
        self.clone().into()
    }
}

impl From<String> for Requester {
    fn from(text: String) -> Self {
        match text.strip_prefix(PLUGIN) {
            Some(name) => Self::Plugin(name.to_owned()),
            None if text.is_empty() => Self::Cluster,
            None => Self::Operator(text),
        }
    }
}

impl From<Requester> for String {
    fn from(requester: Requester) -> Self {
        match requester {
            Requester::Cluster => Self::new(),
            Requester::Plugin(name) => format!("{PLUGIN}{name}"),
            Requester::Operator(name) => name,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_text_is_kept() {
        assert_eq!(Requester::from("plugin a".to_owned()), Requester::Plugin("a".into()));
        assert_eq!(Requester::from(String::new()), Requester::Cluster);
        for text in ["", "ann", "plugin", "plugin ", "plugin plugin a"] {
            assert_eq!(Requester::from(text.to_owned()).text(), text);
        }
    }
}
