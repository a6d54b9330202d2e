//! Each guide stays short, and the index of the manual leads to every page.

use crate::none;
use crate::tree::{File, files};

/// Words of one guide, as `wc -w` counts them.
const GUIDE_WORDS_MAX: usize = 2_500;
const INDEX: &str = "README.md";

/// The pages of the manual, as (path below `docs/`, text).
fn pages(files: &[File]) -> Vec<(&str, &str)> {
    let pages = files.iter().filter(|file| file.path.ends_with(".md"));
    pages.filter_map(|file| Some((file.path.strip_prefix("docs/")?, file.text.as_str()))).collect()
}

/// Guides are the pages directly in `docs/`.
fn too_long(pages: &[(&str, &str)], max: usize) -> Vec<String> {
    let mut violations = Vec::new();
    for (path, text) in pages.iter().filter(|(path, _)| !path.contains('/')) {
        let words = text.split_whitespace().count();
        if words > max {
            violations.push(format!(
                "docs/{path}: {words} words, at most {max}: split it by task, or move details to \
                 docs/reference/"
            ));
        }
    }
    violations
}

fn unlisted(pages: &[(&str, &str)]) -> Vec<String> {
    let (_, index) = pages.iter().find(|(path, _)| *path == INDEX).expect("an index");
    let is_listed = |path: &str| path == INDEX || index.contains(&format!("]({path})"));
    let unlisted = pages.iter().filter(|(path, _)| !is_listed(path));
    unlisted.map(|(path, _)| format!("docs/{INDEX}: add a link to {path}")).collect()
}

#[test]
fn no_guide_is_too_long() {
    none(&too_long(&pages(&files()), GUIDE_WORDS_MAX));
}

#[test]
fn index_links_to_every_page() {
    none(&unlisted(&pages(&files())));
}

#[test]
fn a_long_or_unlisted_page_is_a_violation() {
    let pages = [(INDEX, "[a](a.md)"), ("a.md", "one\ntwo"), ("dev/a.md", "one two three")];
    assert!(too_long(&pages, 2).is_empty());
    assert!(too_long(&pages, 1)[0].starts_with("docs/a.md: 2 words"));
    assert_eq!(unlisted(&pages), ["docs/README.md: add a link to dev/a.md"]);
}
