//! Times as people have them.

use zepto_feed::{Options, parse_zone};

use super::{error_with, ignoring, in_utc, lines, named, refused};

/// A file with some columns for the time, and a row for each value.
fn file(header: &str, values: &[&str]) -> String {
    let rows: String = values.iter().map(|value| format!("{value},X,1,1\n")).collect();
    format!("{header},symbol,price,size\n{rows}")
}

fn times(header: &str, values: &[&str], options: &Options) -> Vec<String> {
    let lines = lines(file(header, values), options);
    lines.iter().map(|line| line.replace(" X trade 1 1", "")).collect()
}

fn in_zone(zone: &str) -> Options {
    Options { zone: Some(parse_zone(zone).expect("a zone")), ..Options::default() }
}

fn in_form(form: &str) -> Options {
    Options { time_format: Some(form.into()), ..in_zone("UTC") }
}

#[test]
fn usual_forms_need_no_format() {
    let values = [
        "1723195800250",
        "1723195800.25",
        "1723195800250000.0",
        "2024-08-09T09:30:00.250Z",
        "2024-08-09 11:30:00.25+02:00",
        "2024-08-09 05:30:00.25 -0400",
        "2024-08-09 09:30:00.25 UTC",
        "2024/08/09 9:30:00.25",
        "2024/8/9 09:30:00.25",
        "2024.08.09D09:30:00.250000000",
        "09.08.2024 09:30:00.25",
        "20240809-09:30:00.250",
        "20240809 093000250",
        "2024-08-09T05:30:00.25[America/New_York]",
        "2024-08-09T05:30:00.25-04:00[America/New_York]",
        "2024-08-09 18:30:00.25 Asia/Tokyo",
    ];
    for value in values {
        assert_eq!(
            times("time", &[value], &in_zone("UTC")),
            ["2024-08-09T09:30:00.25Z"],
            "{value}"
        );
    }
    let midnight = ["2024-08-09T00:00:00Z"; 2];
    assert_eq!(times("date", &["2024-08-09", "2024/08/09"], &Options::default()), midnight);
}

#[test]
fn other_times_are_refused_with_their_reason() {
    let cases = [
        ("yesterday", "neither a whole number"),
        ("20240808235413", "after 2200"),
        ("99999999999999999999", "does not fit 64 bits"),
        ("7", "before 1973"),
        ("1.7231612539370857e+18", "was rounded"),
        ("01/02/2024 09:30", "--time-format"),
        ("2024-08-09 9:30:00 PM", "--time-format"),
        ("2024-08-09 09:30:00 EST", "--time-format"),
        ("2024-02-30 09:30:00", "not ISO 8601"),
        ("1969-12-31 23:59:59", "before 1970"),
        ("2024-08-09T09:30:00[Mars/Olympus]", "the zone is none"),
        ("09:30:00", "the time of day has no date"),
    ];
    for (value, words) in cases {
        let error = error_with(&file("time", &[value]), &in_zone("UTC"));
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn promised_unit_is_kept() {
    use zepto_core::time_unit::TimeUnit::Milliseconds;
    use zepto_feed::Unit;
    let with = |unit| Options { time_unit: Some(unit), ..Options::default() };
    let ms = with(Unit::Since1970(Milliseconds));
    assert_eq!(times("time", &["1723195800250"], &ms), ["2024-08-09T09:30:00.25Z"]);
    for value in ["1723195800250000", "1723195800250000000", "2024-08-09 09:30:00"] {
        assert!(error_with(&file("time", &[value]), &ms).contains("not in milliseconds"));
    }
    assert!(error_with(&file("time", &["1723195800"]), &with(Unit::Iso)).contains("not ISO"));
}

#[test]
fn date_and_time_of_day_are_joined() {
    let plain = in_zone("UTC");
    let expected = ["2024-08-09T09:30:00Z"];
    let values = [
        "2024-08-09,9:30",
        "20240809,0D09:30:00.000000000",
        "2024-08-09 00:00:00,0 days 09:30:00",
        "2024-08-09,11:30:00+02:00",
        "2024-08-12,2024-08-09T09:30:00Z",
        "8/9/2024,1723195800",
    ];
    for value in values {
        assert_eq!(times("date,time", &[value], &plain), expected, "{value}");
    }
    assert_eq!(
        times("Tag,Uhr", &["09.08.2024,09:30:00"], &in_utc(named("time=Tag+Uhr", ""))),
        expected
    );
    assert_eq!(lines("20240809,9:30,5\n", &in_utc(named("time=1+2,price=3", "X"))).len(), 1);
    // As seconds, this number would be a day of 1974.
    let compact = ["20240809,143000250"];
    assert!(error_with(&file("date,time", &compact), &plain).contains("if it is the time of day"));
    assert_eq!(
        times("date,time", &compact, &in_form("%Y%m%d %H%M%S%f")),
        ["2024-08-09T14:30:00.25Z"]
    );
    assert!(error_with(&file("date,time", &["8/9/2024,9:30"]), &plain).contains("the date is not"));
}

#[test]
fn date_alone_is_refused_beside_a_time_of_day() {
    for (header, value) in [
        ("date,Uhr", "2024-08-09,9:30:00"),
        ("date,hhmm", "2024-08-09,930"),
        ("Date,local clock", "2024-08-09 00:00:00,9:30"),
    ] {
        let (day, clock) = header.split_once(',').unwrap();
        let words = format!("time={day}+{clock}");
        refused(file(header, &[value]), &Options::default(), &words);
        refused(file(header, &[value]), &named("time=1", ""), &words);
        assert_eq!(times(header, &[value], &ignoring(clock)), ["2024-08-09T00:00:00Z"]);
    }
}

#[test]
fn form_is_that_of_strptime() {
    let expected = ["2024-02-01T21:30:00.5Z"];
    for (form, value) in [
        ("%d/%m/%Y %H:%M:%S%.f", "01/02/2024 21:30:00.5"),
        ("%m/%d/%y %I:%M:%S.%f %p", "2/1/24 9:30:00.500000 PM"),
        ("%d%b%Y:%H:%M:%S%.f %z", "01FEB2024:22:30:00.5 +0100"),
    ] {
        assert_eq!(times("time", &[value], &in_form(form)), expected, "{form}");
    }
    let error = error_with(&file("time", &["1706823000"]), &in_form("%d/%m/%Y"));
    assert!(error.contains("does not have the form of --time-format"), "{error}");
}

#[test]
fn local_times_are_read_in_their_zone() {
    let local =
        ["2024-01-09 09:30:00", "2024-08-09 09:30:00", "2024-08-09T15:00:00Z", "1723219200"];
    let utc = ["01-09T14:30", "08-09T13:30", "08-09T15:00", "08-09T16:00"];
    let utc = utc.map(|time| format!("2024-{time}:00Z"));
    assert_eq!(times("time", &local, &in_zone("America/New_York")), utc);
    assert_eq!(times("time", &local[1..], &in_zone("-04:00")), utc[1..]);
    let zones = ["2024-01-09 09:30:00,America/New_York", "2024-08-09 15:30:00,+02:00"];
    assert_eq!(times("time,timezone", &zones, &Options::default()), utc[..2]);

    let plain = Options::default();
    refused(file("time_et", &local), &plain, "--timezone");
    refused(file("time,gmt_offset", &["2024-01-09 09:30:00,-5"]), &plain, "--timezone");
    refused(format!("# Time zone: Chicago\n{}", file("time", &local)), &plain, "--timezone");
}

#[test]
fn changes_of_the_clocks_follow_the_rule() {
    let zone = in_zone("America/New_York");
    let error = error_with(&file("time", &["2024-03-10 02:30:00"]), &zone);
    assert!(error.contains("does not exist"), "{error}");
    let local =
        ["00:30:00", "00:59:00", "01:30:05", "01:30:00", "01:50:00", "01:10:00", "01:55:00"];
    let utc = ["04:30:00", "04:59:00", "05:30:05", "05:30:00", "05:50:00", "06:10:00", "06:55:00"];
    let later = [("02:01:00", "07:01:00"), ("02:02:00", "07:02:00"), ("02:03:00", "07:03:00")];
    let mut pairs: Vec<_> = local.into_iter().zip(utc).chain(later).collect();
    let forward = Options { direction: Some(zepto_feed::Direction::Forward), ..zone };
    for _direction in 0..2 {
        let local: Vec<_> = pairs.iter().map(|(time, _)| format!("2024-11-03 {time}")).collect();
        let utc: Vec<_> = pairs.iter().map(|(_, time)| format!("2024-11-03T{time}Z")).collect();
        assert_eq!(
            times("time", &local.iter().map(|time| &**time).collect::<Vec<_>>(), &forward),
            utc
        );
        pairs.reverse();
    }
}

#[test]
fn time_of_day_may_be_a_number() {
    use zepto_core::time_unit::TimeUnit::{Microseconds, Seconds};
    let unit =
        |unit| Options { time_unit: Some(zepto_feed::Unit::Since1970(unit)), ..in_zone("UTC") };
    for (value, options, expected) in [
        ("13015250", in_form("%Y%m%d %H%M%S%3f"), "01:30:15.25"),
        ("20530", in_form("%Y%m%d %H%M%S"), "02:05:30"),
        ("530.5", in_form("%Y%m%d %H%M%S%.f"), "00:05:30.5"),
        ("34200123000", unit(Microseconds), "09:30:00.123"),
        ("34200.5", unit(Seconds), "09:30:00.5"),
    ] {
        let found = times("date,time", &[&format!("20240809,{value}")], &options);
        assert_eq!(found, [format!("2024-08-09T{expected}Z")]);
    }
    let unclear = file("date,time", &["20240809,13015250"]);
    assert!(error_with(&unclear, &in_form("%Y%m%d %H%M%S%f")).contains("as in %3f"));
}

#[test]
fn zone_in_a_name_or_a_title_is_not_ignored() {
    let local = ["2024-08-09 09:30:00"];
    let first = named("time=1", "");
    for name in ["Time (UTC+8)", "Time (Beijing)", "time GMT-5"] {
        refused(file(name, &local), &first, "--timezone");
    }
    for title in ["Times are New York time", "# tz: -0500"] {
        refused(format!("{title}\n{}", file("time", &local)), &first, "--timezone");
    }
    assert_eq!(times("Time (UTC)", &local, &first), ["2024-08-09T09:30:00Z"]);
}

fn dated() -> Options {
    Options { date: Some(jiff::civil::date(2024, 3, 10)), ..in_zone("UTC") }
}

/// For rows such as `A23:59`: the days after the date, and whether the feed warns.
fn days(rows: &str, options: &Options) -> (String, bool) {
    let rows = rows.split(' ').map(|row| format!("{},{},1,1\n", &row[..1], &row[1..]));
    let text = format!("symbol,time,price,size\n{}", rows.collect::<String>());
    let mut feed = super::open(&text, options).expect("a header");
    super::rows(&mut *feed).expect("rows");
    let days = lines(&text, options).iter().map(|line| &line[9..10]).collect();
    (days, feed.notes().to_string().contains("dates may be wrong"))
}

#[test]
fn times_after_midnight_have_the_next_date_or_a_warning() {
    for (rows, expected, warns) in [
        ("A18:00 A23:59 A00:01 A09:00 A17:00", "00111", false),
        ("A23:58 A23:59 A00:00 A23:57 A00:01", "00101", false),
        ("A23:57 B23:58 A23:59 C00:01 B00:02", "00011", false),
        ("A09:30 A09:29 A09:31 A16:00", "0000", false),
        // Sorted by symbol.
        ("A00:02 A12:00 A23:59 B00:01 B12:00", "00000", false),
        ("A23:58 A23:59 B00:01", "000", true),
        ("A18:00 A23:00 A01:00 B18:30 B02:00", "00101", true),
        // More than a day, a long pause, no order, and backward.
        ("A00:01 A12:00 A23:59 A00:02", "0000", true),
        ("A17:00 A18:00 A09:00", "000", true),
        ("A15:00 A09:00 A23:00 A01:00", "0000", true),
        ("A00:01 A23:59 A23:58", "000", true),
        ("A08:00 A07:00 A23:00", "000", true),
    ] {
        assert_eq!(days(rows, &dated()), (expected.into(), warns), "{rows}");
    }
}

#[test]
fn next_date_has_its_own_offset_in_every_form() {
    // The clocks skip 02:30 on the first day.
    let local = Options { zone: parse_zone("America/New_York"), ..dated() };
    let formed = Options { time_format: Some("%F %H%M%S".into()), ..local.clone() };
    let counted = Options { time_unit: Some(zepto_feed::Unit::ALL[0].0), ..local.clone() };
    for (values, options) in
        [(["23:00", "02:30"], local), (["230000", "23000"], formed), (["82800", "9000"], counted)]
    {
        assert_eq!(
            times("time", &values, &options),
            ["2024-03-11T03:00:00Z", "2024-03-11T06:30:00Z"]
        );
    }
}

#[test]
fn start_of_the_day_decides_in_any_order() {
    let from = |start: &str| Options { day_start: start.parse().ok(), ..dated() };
    assert_eq!(days("A01:00 B18:00 B17:59", &from("18:00")), ("101".into(), false));
    assert_eq!(days("A23:58 A23:59 A00:01", &from("00:00")), ("000".into(), false));
    assert_eq!(days("A2024-03-10T01:00", &from("18:00")), ("0".into(), false));
}

#[test]
fn feed_that_gave_all_rows_one_date_continues() {
    use zepto_feed::{OnBadRow, Origin};
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("night.csv");
    std::fs::write(&path, file("time", &["23:58", "23:59", "00:01"])).unwrap();
    for on_bad_row in [OnBadRow::Fail, OnBadRow::Skip] {
        let now = Options { on_bad_row, ..dated() };
        let earlier = Options { day_start: "00:00".parse().ok(), ..now.clone() };
        let mut feed = path.open(&earlier).unwrap();
        super::rows(&mut *feed).unwrap();
        assert_eq!(path.first_row(&now).unwrap(), path.first_row(&earlier).unwrap());
        assert_eq!(path.furthest(&now, &[feed.position().unwrap()]).unwrap().len(), 1);
    }
}
