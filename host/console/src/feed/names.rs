//! Warns of symbol names that are probably mistakes.

use unicode_properties::{GeneralCategoryGroup, UnicodeGeneralCategory};

/// The warning about the names of an input, if any.
pub(super) fn warning(input: &str, names: &[String]) -> Option<String> {
    let mut odd = names.iter().filter_map(|name| Some((name, oddity(name)?)));
    let (name, what) = odd.next()?;
    let others = match odd.count() {
        0 => String::new(),
        count => format!(" (and {count} more)"),
    };
    Some(format!(
        "{input}: the symbol {name:?}{others} {what}; if that is a mistake, delete its ticks"
    ))
}

fn oddity(name: &str) -> Option<&'static str> {
    if name.chars().any(is_hidden) {
        return Some("has a character that does not show");
    }
    name.ends_with('*').then_some("ends with a star, so it hides that prefix from readers")
}

/// Beyond ASCII: controls, marks of format, unusual spaces, and characters without a meaning.
fn is_hidden(character: char) -> bool {
    use GeneralCategoryGroup::{Other, Separator};
    !character.is_ascii() && matches!(character.general_category_group(), Other | Separator)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stars_and_hidden_characters_are_odd() {
        for name in ["ES*", "ES\u{202e}4U", "\u{feff}ES", "E\u{200b}S", "E\u{a0}S"] {
            assert!(oddity(name).is_some(), "{name:?}");
        }
        for name in ["*ST", "o'clock", "\u{20ac}", "e\u{301}", "\u{915}\u{941}", "\u{65e5}\u{7d4c}"]
        {
            assert_eq!(oddity(name), None, "{name:?}");
        }
    }
}
