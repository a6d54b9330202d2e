//! Every guarantee has tests, and the tests, files and headings that the manual names exist.

use crate::none;
use crate::tree::{File, files, top};
use std::collections::BTreeSet;

/// The texts that name tests.
const PROMISES: &[&str] =
    &["docs/dev/testing.md", "docs/dev/guarantees.md", "docs/reference/metrics.md"];
/// Below this heading, promises stand beside their tests, and not in the guide.
const DETAILS: &str = "## Detailed promises\n";
/// A word in backticks with so many underscores is the name of a test.
const SENTENCE: usize = 2;

pub fn text_of<'a>(files: &'a [File], path: &str) -> &'a str {
    let file = files.iter().find(|file| file.path == path);
    &file.unwrap_or_else(|| panic!("there is no {path}")).text
}

/// The words in backticks, with their lines.
pub fn quoted(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.lines().enumerate().flat_map(|(index, line)| {
        line.split('`').skip(1).step_by(2).map(move |word| (index + 1, word))
    })
}

/// Whether a word in backticks is the name of a test; metrics have a prefix of their own.
fn is_test(word: &str) -> bool {
    let plain = word.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_');
    plain && word.matches('_').count() >= SENTENCE && !word.starts_with("zepto_")
}

fn is_place(word: &str) -> bool {
    ["host/", "tests/", "plugins/", "abi/"].iter().any(|start| word.starts_with(start))
}

/// Names of tests that `exists` does not know.
fn missing(text: &str, exists: impl Fn(&str) -> bool) -> Vec<String> {
    let absent = quoted(text).filter(|(_, word)| is_test(word) && !exists(word));
    absent.map(|(line, word)| format!("{line}: there is no test `{word}`")).collect()
}

#[test]
fn every_test_and_place_that_a_promise_names_exists() {
    let files = files();
    let defined: BTreeSet<&str> = files.iter().flat_map(File::functions).collect();
    let exists = |name: &str| defined.contains(name);
    let mut violations = Vec::new();
    for path in PROMISES {
        let text = text_of(&files, path);
        violations.extend(missing(text, exists).iter().map(|found| format!("{path}:{found}")));
        let places = quoted(text).filter(|(_, word)| is_place(word));
        // A script may be followed by its arguments.
        let places = places.filter_map(|(line, words)| Some((line, words.split(' ').next()?)));
        let absent = places.filter(|(_, place)| !top().join(place).exists());
        violations.extend(absent.map(|(line, place)| format!("{path}:{line}: no {place}")));
    }
    none(&violations);
}

/// The items of a page that begin with a bold title, as (title, the rest).
pub fn promises(text: &str) -> Vec<(&str, String)> {
    let mut found: Vec<(&str, String)> = Vec::new();
    for line in text.lines() {
        let item = line.trim_start_matches(|c: char| c.is_ascii_digit());
        let item = item.strip_prefix("* **").or_else(|| item.strip_prefix(". **"));
        if let Some((title, rest)) = item.and_then(|item| item.split_once("**")) {
            found.push((title, rest.to_owned()));
        } else if let Some((_, rest)) = found.last_mut().filter(|_| line.starts_with(' ')) {
            rest.push_str(line);
        }
    }
    found
}

/// Promises for which `testing` names no test, and its items that belong to no promise.
fn untested(guarantees: &str, testing: &str) -> Vec<String> {
    let (_, details) = testing.split_once(DETAILS).expect("the heading of the details");
    let promised = [promises(guarantees), promises(details)].concat();
    let tested = promises(testing);
    let has_tests = |title: &str| {
        let item = tested.iter().find(|item| item.0 == title);
        let tests = item.and_then(|item| item.1.split_once("* Tests:"));
        tests.is_some_and(|(_, list)| quoted(list).any(|(_, word)| is_test(word) || is_place(word)))
    };
    let bare = promised.iter().filter(|(title, _)| !has_tests(title));
    let bare =
        bare.map(|(title, _)| format!("docs/dev/guarantees.md: name the tests of {title:?}"));
    let stale = tested.iter().filter(|(title, _)| promised.iter().all(|item| item.0 != *title));
    let stale = stale.map(|(title, _)| format!("docs/guarantees.md: no promise {title:?}"));
    bare.chain(stale).collect()
}

#[test]
fn every_promise_has_tests() {
    let files = files();
    let guarantees = text_of(&files, "docs/guarantees.md");
    assert!(promises(guarantees).len() > 10, "promises are items with a bold title");
    none(&untested(guarantees, text_of(&files, "docs/dev/guarantees.md")));
}

#[test]
fn a_promise_without_tests_is_a_violation() {
    let guarantees = "1. **A.** a\n* **B.** b\n* **C.** c\n";
    let testing = "* **A.** How.\n  * Tests: the\n    `a_is_kept`\n\
        * **B.** By `host/b`.\n  * Tests: none\n* **E.** How.\n  * Tests: `e_is_kept`\n\
        ## Detailed promises\n* **F.** f\n* **G.** g\n  * Tests: `g_is_kept`\n";
    let expected = [
        "docs/dev/guarantees.md: name the tests of \"B.\"",
        "docs/dev/guarantees.md: name the tests of \"C.\"",
        "docs/dev/guarantees.md: name the tests of \"F.\"",
        "docs/guarantees.md: no promise \"E.\"",
    ];
    assert_eq!(untested(guarantees, testing), expected);
}

/// Where the links of a page lead, with their lines; not those to other sites.
fn links(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let links = text.lines().enumerate().flat_map(|(index, line)| {
        let ends = line.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        ends.map(move |link| (index + 1, link))
    });
    links.filter(|(_, link)| !link.is_empty() && !link.contains("://") && !link.contains(' '))
}

/// Whether a page has a heading that Markdown gives this anchor.
fn has_anchor(text: &str, anchor: &str) -> bool {
    let headings = text.lines().filter(|line| line.starts_with('#'));
    headings.map(|line| line.trim_start_matches('#').trim().to_lowercase()).any(|heading| {
        let kept = |c: char| c.is_alphanumeric() || " -_".contains(c);
        heading.replace(|c| !kept(c), "").replace(' ', "-") == anchor
    })
}

#[test]
fn every_link_of_a_page_leads_to_a_file_or_heading() {
    let mut violations = Vec::new();
    for file in files().iter().filter(|file| file.path.ends_with(".md")) {
        let place = top().join(&file.path);
        let exists = |link: &str| match link.split_once('#') {
            None => place.with_file_name(link).exists(),
            Some(("", anchor)) => has_anchor(&file.text, anchor),
            Some((page, anchor)) => std::fs::read_to_string(place.with_file_name(page))
                .is_ok_and(|text| has_anchor(&text, anchor)),
        };
        let broken = links(&file.text).filter(|(_, link)| !exists(link));
        violations.extend(broken.map(|(line, link)| format!("{}:{line}: no {link}", file.path)));
    }
    none(&violations);
}

#[test]
fn a_promise_whose_test_is_gone_is_a_violation() {
    let text = "| a | `it_is_there_still` |\n| b | `it_is_there_no_more`, `zepto_a_b_c_total` |";
    let found = missing(text, |name| name == "it_is_there_still");
    assert_eq!(found, ["2: there is no test `it_is_there_no_more`"]);
    assert!(is_place("host/core") && !is_place("two words"));
    let found: Vec<_> = links("[a](b.md#c), [d](#e)\n[f](https://g)").collect();
    assert_eq!(found, [(1, "b.md#c"), (1, "#e")]);
    assert!(has_anchor("## Check, `list`\n", "check-list") && !has_anchor("list\n", "list"));
}

/// The names of metrics in a text.
fn metrics(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !(c.is_ascii_alphanumeric() || c == '_'));
    words.filter(|word| word.starts_with("zepto_"))
}

#[test]
fn dashboard_and_alerts_use_documented_metrics() {
    let files = files();
    let text = |path: &str| text_of(&files, path);
    let documented: Vec<&str> = metrics(text("docs/reference/metrics.md")).collect();
    for path in ["packaging/monitoring/alerts.yml", "packaging/monitoring/grafana.json"] {
        let used: Vec<&str> = metrics(text(path)).collect();
        assert!(!used.is_empty(), "{path} shows nothing");
        let unknown = |name: &&&str| !documented.contains(&name.trim_end_matches("_bucket"));
        let unknown: Vec<_> = used.iter().filter(unknown).collect();
        assert!(unknown.is_empty(), "{path}: docs/reference/metrics.md does not have {unknown:?}");
    }
}

#[test]
fn no_alert_mixes_clusters() {
    let files = files();
    let alerts = files.iter().find(|file| file.path == "packaging/monitoring/alerts.yml");
    let text = &alerts.expect("the alerts").text;
    for aggregate in ["max", "min", "sum", "avg", "count"] {
        let all = [format!(" {aggregate}("), format!(" {aggregate} ("), format!(" {aggregate} by")];
        let all: usize = all.iter().map(|begin| text.matches(begin).count()).sum();
        let by_job = text.matches(&format!(" {aggregate} by (job")).count();
        assert_eq!(all, by_job, "write `{aggregate} by (job) (...)` in alerts.yml");
    }
}
