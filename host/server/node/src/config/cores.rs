//! A list of cores as Linux writes it: `2,3`, `2-5` or `2-3,8`.

use core::fmt;
use core::str::FromStr;
use rustix::thread::CpuSet;
use serde::{Deserialize, Serialize};

/// The numbers of one or more different cores, in the order in which they were written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct CoreList(Vec<usize>);

impl CoreList {
    /// The numbers.
    pub fn numbers(&self) -> &[usize] {
        &self.0
    }
}

/// Why a text is not a [`CoreList`].
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum CoreListError {
    #[error("{0:?} is not a list of cores; write 2,3 or 2-5")]
    Syntax(String),
    #[error("core {0} is too high; use one below {max}", max = CpuSet::MAX_CPU)]
    TooHigh(usize),
    #[error("{text:?} has core {core} twice; list each core once")]
    Twice { text: String, core: usize },
}

impl FromStr for CoreList {
    type Err = CoreListError;

    fn from_str(text: &str) -> Result<Self, CoreListError> {
        let wrong = || CoreListError::Syntax(text.into());
        let number = |text: &str| match text.trim().parse() {
            Ok(core) if core < CpuSet::MAX_CPU => Ok(core),
            Ok(core) => Err(CoreListError::TooHigh(core)),
            Err(_) => Err(wrong()),
        };
        let mut cores = Vec::new();
        for part in text.split(',') {
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            let range = number(first)?..=number(last)?;
            if range.is_empty() {
                return Err(wrong());
            }
            if let Some(core) = cores.iter().find(|core| range.contains(*core)) {
                return Err(CoreListError::Twice { text: text.into(), core: *core });
            }
            cores.extend(range);
        }
        Ok(Self(cores))
    }
}

impl fmt::Display for CoreList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.iter().map(usize::to_string).collect::<Vec<_>>().join(","))
    }
}

impl TryFrom<String> for CoreList {
    type Error = CoreListError;

    fn try_from(text: String) -> Result<Self, CoreListError> {
        text.parse()
    }
}

impl From<CoreList> for String {
    fn from(list: CoreList) -> Self {
        list.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_keeps_its_order() {
        for (text, printed) in [("3", "3"), ("2-5", "2,3,4,5"), ("8, 2-3,0\n", "8,2,3,0")] {
            assert_eq!(text.parse::<CoreList>().unwrap().to_string(), printed);
        }
    }

    #[test]
    fn wrong_list_is_refused() {
        let refused = |text: &str| text.parse::<CoreList>().unwrap_err().to_string();
        for text in ["", "1,", "-1", "1-", "3-2", "1-2-3", "all"] {
            assert!(refused(text).contains("write 2,3 or 2-5"), "{text}");
        }
        assert!(refused("3,2-5").contains("core 3 twice"));
        assert!(refused("0-99999999999").contains("too high"));
    }
}
