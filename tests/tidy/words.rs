//! Words that the glossary or a plainer word replaced: one concept has one word.

use crate::none;
use crate::tree::{File, files};

/// Old words, and the word of the field for each.
const REPLACED: &[(&str, &str)] = &[
    ("accuse", "suspect, or declare dead"),
    ("anew", "again"),
    ("bell", "wakeup"),
    ("bury", "declare dead"),
    ("comeback", "automatic restore"),
    ("conductor", "detector"),
    ("door", "listener"),
    ("doubt", "commit watermark"),
    ("filler", "backfill"),
    ("heir", "the next owner"),
    ("inlet", "producer lane"),
    ("keeper", "replication controller"),
    ("knock", "connect request"),
    ("office", "leadership"),
    ("outlet", "window"),
    ("untold", "not sent yet"),
    ("whoever", "the noun that is meant"),
    ("whom", "the noun that is meant"),
];
/// This file has the old words.
const EXCEPT: &[&str] = &["tests/tidy/words.rs"];

/// The words of a text, in lower case; identifiers are split into theirs.
fn words(line: &str) -> impl Iterator<Item = String> {
    let runs = line.split(|c: char| !c.is_ascii_alphabetic());
    runs.flat_map(|run| {
        let mut words = vec![String::new()];
        for (position, letter) in run.char_indices() {
            if letter.is_ascii_uppercase() && position > 0 {
                words.push(String::new());
            }
            words.last_mut().expect("one at least").push(letter.to_ascii_lowercase());
        }
        words
    })
}

/// The old words in a text, with their lines.
fn replaced(text: &str) -> Vec<String> {
    let mut found = Vec::new();
    for (index, line) in text.lines().enumerate() {
        for word in words(line) {
            let singular = word.strip_suffix('s').unwrap_or(&word);
            if let Some((old, new)) = REPLACED.iter().find(|(old, _)| *old == singular) {
                found.push(format!("{}: instead of {old:?}, say {new}", index + 1));
            }
        }
    }
    found
}

fn is_checked(file: &File) -> bool {
    let suffixes = [".rs", ".md", ".sh", ".h", ".hpp", ".c", ".cpp", ".toml"];
    suffixes.iter().any(|suffix| file.path.ends_with(suffix))
        && !EXCEPT.iter().any(|start| file.path.starts_with(start))
}

#[test]
fn replaced_words_do_not_return() {
    let files = files();
    let files = files.iter().filter(|file| is_checked(file));
    let found = files.flat_map(|file| {
        replaced(&file.text).into_iter().map(|found| format!("{}:{found}", file.path))
    });
    none(&found.collect::<Vec<_>>());
}

#[test]
fn replaced_word_is_found_in_identifiers() {
    let found = replaced("let a = 1;\nstruct ShmDoor;\nfn open_doors() {}\n// indoors, KNOCK\n");
    assert_eq!(found.len(), 2, "{found:?}");
}
