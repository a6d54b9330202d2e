//! Warns of symbol names that are probably mistakes.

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
    // `escape_debug` writes unprintable characters as Unicode escapes, which reveals them.
    let has_hidden = !name.is_ascii() && name.escape_debug().to_string().contains("\\u{");
    if has_hidden {
        return Some("has a character that does not show");
    }
    name.ends_with('*').then_some("ends with a star, so it hides that prefix from readers")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stars_and_hidden_characters_are_odd() {
        for name in ["ES*", "ES\u{202e}4U", "\u{feff}ES", "E\u{200b}S"] {
            assert!(oddity(name).is_some(), "{name:?}");
        }
        for name in ["*ST", "o'clock", "\u{20ac}", "e\u{301}", "\u{65e5}\u{7d4c}"] {
            assert_eq!(oddity(name), None, "{name:?}");
        }
    }
}
