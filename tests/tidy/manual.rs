//! The guides stay short, and the index of the manual leads to every page.

use crate::none;
use crate::tree::{File, files};

/// Words of all guides together, as `wc -w` counts them.
const GUIDES_WORDS_MAX: usize = 20_000;
/// Words of one guide.
const GUIDE_WORDS_MAX: usize = 2_500;
const INDEX: &str = "README.md";

/// The pages of the manual, as (path below `docs/`, text).
fn pages(files: &[File]) -> Vec<(&str, &str)> {
    let pages = files.iter().filter(|file| file.path.ends_with(".md"));
    pages.filter_map(|file| Some((file.path.strip_prefix("docs/")?, file.text.as_str()))).collect()
}

/// Guides are the pages directly in `docs/`.
fn over_budget(pages: &[(&str, &str)], each_max: usize, total_max: usize) -> Vec<String> {
    let mut violations = Vec::new();
    let mut check = |path: &str, words: usize, max: usize| {
        if words > max {
            violations.push(format!(
                "docs/{path}: {words} words, at most {max}: move details to docs/reference/"
            ));
        }
    };
    let mut total = 0;
    for (path, text) in pages.iter().filter(|(path, _)| !path.contains('/')) {
        let words = text.split_whitespace().count();
        check(path, words, each_max);
        total += words;
    }
    check("*.md", total, total_max);
    violations
}

fn unlisted(pages: &[(&str, &str)]) -> Vec<String> {
    let (_, index) = pages.iter().find(|(path, _)| *path == INDEX).expect("an index");
    let is_listed = |path: &str| path == INDEX || index.contains(&format!("]({path})"));
    let unlisted = pages.iter().filter(|(path, _)| !is_listed(path));
    unlisted.map(|(path, _)| format!("docs/{INDEX}: add a link to {path}")).collect()
}

#[test]
fn guides_keep_their_word_budget() {
    none(&over_budget(&pages(&files()), GUIDE_WORDS_MAX, GUIDES_WORDS_MAX));
}

#[test]
fn index_links_to_every_page() {
    none(&unlisted(&pages(&files())));
}

#[test]
fn a_long_or_unlisted_page_is_a_violation() {
    let pages = [(INDEX, "[a](a.md)"), ("a.md", "one\ntwo"), ("dev/a.md", "one two three")];
    assert!(over_budget(&pages, 2, 3).is_empty());
    assert!(over_budget(&pages, 1, 3)[0].starts_with("docs/a.md: 2 words"));
    assert!(over_budget(&pages, 2, 2)[0].starts_with("docs/*.md: 3 words"));
    assert_eq!(unlisted(&pages), ["docs/README.md: add a link to dev/a.md"]);
}
