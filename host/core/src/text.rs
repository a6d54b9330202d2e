//! Numbers and names in messages for people.

use bytesize::ByteSize;

/// A count with its digits in groups of three: `2,062,415`.
pub fn count(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() * 4 / 3 + 1);
    for (position, digit) in digits.chars().enumerate() {
        if position > 0 && (digits.len() - position).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// A count with its noun: `1 tick`, `2,062,415 ticks`, `2 copies`.
pub fn counted(number: u64, noun: &str) -> String {
    match (number, noun.strip_suffix('y').filter(|stem| !stem.ends_with(['a', 'e', 'o', 'u']))) {
        (1, _) => format!("1 {noun}"),
        (_, Some(stem)) => format!("{} {stem}ies", count(number)),
        (_, None) => format!("{} {noun}s", count(number)),
    }
}

/// Bytes in the largest binary unit that leaves at least one: `12.3 MiB`.
pub fn bytes(number: u64) -> String {
    ByteSize(number).display().iec().to_string()
}

/// A name as one word of a command that people copy into a shell.
pub fn shell_word(name: &str) -> String {
    // The only error is a zero byte, which this quoter takes.
    shlex::Quoter::new().allow_nul(true).quote(name).unwrap_or_default().into_owned()
}

/// A span of time that has its start and not its end.
pub fn times(times: core::ops::Range<u64>) -> String {
    match times.start {
        0 => format!("before {}", time(times.end)),
        start => format!("from {} to {}", time(start), time(times.end)),
    }
}

/// A point in time, in UTC and with the digits that it needs.
pub fn time(time_ns: u64) -> String {
    let time = jiff::Timestamp::from_nanosecond(time_ns.into());
    time.map_or_else(|_| time_ns.to_string(), |time| time.to_string())
}
