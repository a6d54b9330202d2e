//! What a feed would have to guess is refused, and an option applies to every row.

use super::{UNIT, open, seen, seen_with};
use jiff::tz::TimeZone;
use zepto_feed::{Options, Target};

const HOUR_NS: u64 = 3_600_000_000_000;

/// The error of a file, before which it has given no row.
fn refusal(input: &str, options: &Options) -> String {
    let mut rows = Vec::new();
    let error = open(input, options).and_then(|mut feed| feed.next_batch(&mut rows, 100));
    assert_eq!(rows, []);
    error.expect_err("a refusal").to_string()
}

#[test]
fn time_of_day_needs_a_zone() {
    let bars = Options { target: Target::Rows("price".parse().unwrap()), ..Options::default() };
    let file = "time,symbol,price\n2024-08-09 00:00:00,A,1\n2024-08-09 00:01:00,A,1\n";
    for options in [&Options::default(), &bars] {
        assert!(refusal(file, options).contains("--timezone UTC"));
    }
    let utc = Options { zone: Some(TimeZone::UTC), ..Options::default() };
    assert_eq!(seen_with(file, &utc), seen(file.replacen("time", "Time (UTC)", 1)));
    assert_eq!(seen("date,symbol,price\n2024-08-09,A,1\n")[0], seen_with(file, &utc)[0]);
}

#[test]
fn each_symbol_of_a_grouped_file_has_both_passes_of_an_hour() {
    let rows = |symbol: &str| {
        ["01:10", "01:50", "01:10", "01:50"]
            .map(|at| format!("2024-11-03 {at}:00,{symbol},1\n"))
            .concat()
    };
    let options = Options { zone: TimeZone::get("America/New_York").ok(), ..Options::default() };
    let all = seen_with(format!("time,symbol,price\n{}{}", rows("A"), rows("B")), &options);
    let times = Vec::from_iter(all.iter().map(|row| row.4));
    assert_eq!((&times[..4], times[2] - times[0]), (&times[4..], HOUR_NS));
}

#[test]
fn price_scale_scales_every_price() {
    let options = Options { price_exponent: Some(-2), ..Options::default() };
    let all = seen_with("time,symbol,price\n1723161600,A,12345\n1723161601,A,12345.5\n", &options);
    assert_eq!([all[0].2, all[1].2], [12_345 * UNIT / 100, 123_455 * UNIT / 1000]);
}

#[test]
fn symbol_renames_one_and_merges_none() {
    let options = Options { symbol: Some("X".into()), ..Options::default() };
    let one = "time,symbol,price,size\n1723161600,A,1,1\n";
    assert_eq!(seen_with(one, &options)[0].0, "X");
    let two = format!("{one}1723161601,B,1,1\n");
    let error = super::rows(&mut *open(&two, &options).unwrap()).unwrap_err().to_string();
    assert!(error.contains("several symbols") && error.contains("--ignore symbol"), "{error}");
    assert_eq!(seen_with(two, &Options { ignored: vec!["symbol".into()], ..options }).len(), 2);
}

#[test]
fn conditions_of_an_unknown_vendor_are_mapped_or_ignored() {
    let file = "time,symbol,price,size,conditions\n1723161600,A,1,1,M\n";
    let error = refusal(file, &Options::default());
    assert!(error.contains("--columns conditions=conditions"), "{error}");
    let ignoring = Options { ignored: vec!["conditions".into()], ..Options::default() };
    assert_eq!(seen_with(file, &ignoring).len(), 1);
}

#[test]
fn codes_are_proposed_as_no_numbers() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("reference.csv");
    let rows = "1723161600,A,037833100,03073E105,38259E105,1e5,0\n";
    std::fs::write(&path, format!("time,symbol,a,b,c,large,zero\n{rows}")).unwrap();
    let proposal = zepto_feed::propose(&path, &Options::default()).unwrap();
    assert_eq!(proposal.left_out, ["a", "b", "c"]);
}

#[test]
fn words_do_not_pass_for_codes_of_the_tapes() {
    let file = |word| format!("time,symbol,price,size,Sale Condition\n1723161600,A,1,1,{word}\n");
    let advice = refusal(&file("@"), &Options::default());
    assert!(advice.contains("--columns 'conditions=Sale Condition'"), "{advice}");
    let mapped = super::named("conditions=Sale Condition", "");
    for word in ["Regular", "Open", "AUCTION"] {
        assert!(refusal(&file(word), &mapped).contains("are words"));
    }
    assert_eq!(seen_with(file("None"), &mapped), seen_with(file("@FTI"), &mapped));
}
