//! The options that messages recommend, spelled as the user of this program writes them.

use std::fmt;
use std::sync::OnceLock;

/// An option in a message. Names are those of the command line, without the leading dashes.
#[derive(Clone, Copy, Debug)]
pub enum Flag<'a> {
    /// An option that takes a value, shown without the value: `--timezone`.
    Named(&'a str),
    /// A switch: `--round`.
    On(&'a str),
    /// An option with its value: `--time-unit auto`.
    With(&'a str, &'a str),
    /// Values and their columns: `--columns price=close`.
    Columns(&'a [(&'a str, &'a str)]),
}

static SPELLING: OnceLock<fn(Flag<'_>) -> String> = OnceLock::new();

impl Flag<'_> {
    /// Sets how messages spell options, for a front end without a command line. Call this before
    /// the first message. Later calls have no effect.
    pub fn spell_with(spelling: fn(Flag<'_>) -> String) {
        SPELLING.get_or_init(|| spelling);
    }
}

impl fmt::Display for Flag<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(spell) = SPELLING.get() {
            return f.write_str(&spell(*self));
        }
        match self {
            Self::Named(name) | Self::On(name) => write!(f, "--{name}"),
            Self::With(name @ "time-format", form) => write!(f, "--{name} '{form}'"),
            Self::With(name @ ("ignore" | "map-fields"), value) if value.contains(' ') => {
                write!(f, "--{name} {}", zepto_core::text::shell_word(value))
            }
            Self::With(name, value) => write!(f, "--{name} {value}"),
            Self::Columns(all) => {
                let all: Vec<_> = all.iter().map(|(role, name)| format!("{role}={name}")).collect();
                match all.join(",") {
                    all if all.contains(' ') => {
                        write!(f, "--columns {}", zepto_core::text::shell_word(&all))
                    }
                    all => write!(f, "--columns {all}"),
                }
            }
        }
    }
}
