//! Reads sale conditions in the forms that vendors and programs write them.

use zepto_core::sale::{Conditions, Sale};

/// What R, pandas, spreadsheets and databases write for no value. `NA` would be two conditions.
const MISSING: [&str; 10] =
    ["na", "nan", "none", "null", "<na>", "n/a", "#n/a", "\\n", "character(0)", "integer(0)"];

/// Whether the digits in a text of conditions are Massive's numbers, or codes of the tapes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Digits {
    /// They are numbers.
    Numbers,
    /// Each is a code.
    Codes,
    /// They are numbers if two of them stand together, as in `12`.
    Unknown,
}

/// The sale with conditions such as `F I`, `['@', 'I']`, `14,37`, `c(14, 37)` and `37.0`.
pub fn sale_of_text(text: &[u8], digits: Digits) -> Sale {
    let is_missing = MISSING.iter().any(|word| text.eq_ignore_ascii_case(word.as_bytes()));
    let text = if is_missing { &[] } else { text };
    let is_list_of_r = text.starts_with(b"c(");
    let text = &text[usize::from(is_list_of_r)..];
    let is_code = |byte: &u8| !b" ,;|[]{}()'\"".contains(byte);
    let may_be_numbers = match digits {
        Digits::Numbers => true,
        Digits::Codes => false,
        Digits::Unknown => text.windows(2).any(|two| two.iter().all(u8::is_ascii_digit)),
    };
    if may_be_numbers && !text.iter().any(|byte| byte.is_ascii_alphabetic() || *byte == b'@') {
        let number = |word: &[u8]| {
            let digits = str::from_utf8(word.strip_suffix(b".0").unwrap_or(word));
            digits.ok().and_then(|digits| digits.parse().ok()).unwrap_or(u64::MAX)
        };
        let words = text.split(|byte| !is_code(byte)).filter(|word| !word.is_empty());
        return Sale::of_numbers(words.map(number));
    }
    let is_of_tape =
        text.len() <= Conditions::CODES_MAX && text.iter().all(|it| is_code(it) || *it == b' ');
    Sale::of_letters(text.iter().copied().filter(|byte| is_of_tape || is_code(byte)))
}
