//! The CSV that `zepto-host export` writes: its header, and how a symbol is spelled in it.
//!
//! Spreadsheets evaluate a cell that begins like a formula, so such a symbol is escaped with a
//! leading apostrophe. A symbol that already looks escaped gets another apostrophe, which keeps the
//! escaping reversible. Symbols are unescaped only in a file with the header of an export.

use std::borrow::Cow;

/// The header of an export.
pub const HEADER: &str = "symbol,time,kind,price,size,flags,received,user_0,user_1,sequence";

/// What begins a formula, also in the wide forms of East Asian scripts.
const FORMULA: [&str; 8] = ["=", "+", "-", "@", "\u{ff1d}", "\u{ff0b}", "\u{ff0d}", "\u{ff20}"];

fn needs_apostrophe(name: &[u8]) -> bool {
    let rest = &name[name.iter().take_while(|byte| **byte == b'\'').count()..];
    FORMULA.iter().any(|start| rest.starts_with(start.as_bytes()))
}

/// The field for the name of a symbol. Some spreadsheets begin a new cell at a semicolon, unless it
/// is between quotation marks.
pub fn field(name: &str) -> Cow<'_, str> {
    let apostrophe = if needs_apostrophe(name.as_bytes()) { "'" } else { "" };
    match name.contains(['"', ';', ',']) {
        true => format!("\"{apostrophe}{}\"", name.replace('"', "\"\"")).into(),
        false if apostrophe.is_empty() => name.into(),
        false => format!("{apostrophe}{name}").into(),
    }
}

/// The name in a field whose quotation marks are removed.
pub(crate) fn symbol(field: &[u8]) -> &[u8] {
    field.strip_prefix(b"'").filter(|name| needs_apostrophe(name)).unwrap_or(field)
}
