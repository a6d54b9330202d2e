//! The narrower limits of symbols in logs below [`EarlierVersions::EXCHANGE_NAMES`].

use super::EarlierVersions;
use crate::topology::Refused;
use zepto_core::symbols::Symbols;
use zepto_core::version::Version;

const NAME_BYTES_MAX: usize = 64;
const SYMBOLS_MAX: u32 = 1 << 20;

/// Checks that a log of this version took a valid name.
pub(crate) fn check_name(name: &str, version: Version) -> Result<(), Refused> {
    check(name.len() <= NAME_BYTES_MAX && !name.contains(' '), name, version)
}

/// Checks that a log of this version had an id for a name.
pub(crate) fn check_room(symbols: &Symbols, name: &str, version: Version) -> Result<(), Refused> {
    check(symbols.len() < SYMBOLS_MAX || symbols.id(name).is_some(), name, version)
}

fn check(is_within: bool, name: &str, version: Version) -> Result<(), Refused> {
    if is_within || version >= Version::EXCHANGE_NAMES {
        return Ok(());
    }
    let needed = Version::EXCHANGE_NAMES;
    Err(Refused::Invalid(format!("the symbol {name:?} needs version {needed} of the cluster")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// What the first release does with a name, from its source.
    fn is_valid_in_first_release(name: &str) -> bool {
        let is_bad = |c: char| c.is_whitespace() || c.is_control() || c == ',';
        (1..=64).contains(&name.len()) && !name.chars().any(is_bad)
    }

    proptest! {
        #[test]
        fn early_logs_take_the_same_names(
            name in prop_oneof!["[ -~\t\u{a0}]{0,12}", "[A-Z ]{60,72}", any::<String>()],
        ) {
            prop_assert!(check_name(&name, Version::NEWEST).is_ok());
            for version in [Version::FIRST, Version::IN_LOG] {
                let is_taken = Symbols::check(&name).is_ok() && check_name(&name, version).is_ok();
                prop_assert_eq!(is_taken, is_valid_in_first_release(&name));
            }
        }
    }

    #[test]
    fn full_table_of_an_early_log_still_knows_its_names() {
        let mut symbols = Symbols::default();
        for id in 0..SYMBOLS_MAX {
            assert!(check_room(&symbols, "more", Version::IN_LOG).is_ok());
            assert_eq!(symbols.intern(&id.to_string()), Ok(id));
        }
        assert!(check_room(&symbols, "more", Version::IN_LOG).is_err());
        assert!(check_room(&symbols, "77", Version::IN_LOG).is_ok());
        assert!(check_room(&symbols, "more", Version::NEWEST).is_ok(), "there is more room now");
    }
}
