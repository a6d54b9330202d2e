//! One line: `measurement,tag=value field=value,field=value time`.

use std::io::Write as _;
use std::ops::Range;

/// The digits that a 64-bit float always keeps.
const FLOAT_DIGITS: usize = 15;
/// The decimals of a price. A float with more may end in noise.
const DECIMALS: usize = 9;

/// A tag or a field.
pub(super) struct Pair {
    pub key: Range<usize>,
    /// As CSV would have it.
    pub value: Range<usize>,
    pub is_float: bool,
}

/// The parts of a line, as ranges of its text without escapes.
#[derive(Default)]
pub(super) struct Line {
    pub text: Vec<u8>,
    pub measurement: Range<usize>,
    pub pairs: Vec<Pair>,
    /// Empty if it has none.
    pub time: Range<usize>,
}

/// Whether a line without spaces around it is empty or a comment.
pub(super) fn is_blank(line: &[u8]) -> bool {
    matches!(line, [] | [b'#', ..])
}

impl Line {
    /// Reads only the measurement of a line, and returns the rest.
    #[inline]
    pub(super) fn read_measurement<'a>(&mut self, mut line: &'a [u8]) -> Option<&'a [u8]> {
        self.text.clear();
        self.measurement = self.name(&mut line, |byte| matches!(byte, b',' | b' '))?;
        Some(line)
    }

    /// Reads what follows the measurement; `None` if that is malformed.
    #[inline]
    pub(super) fn read_rest(&mut self, mut rest: &[u8]) -> Option<()> {
        self.pairs.clear();
        while let [b',', tag @ ..] = rest {
            rest = tag;
            let key = self.key(&mut rest)?;
            let value = self.name(&mut rest, |byte| matches!(byte, b',' | b' '))?;
            self.pairs.push(Pair { key, value, is_float: false });
        }
        rest = rest.strip_prefix(b" ")?.trim_ascii_start();
        loop {
            let pair = self.field(&mut rest)?;
            self.pairs.push(pair);
            let [b',', more @ ..] = rest else { break };
            rest = more;
        }
        let time = if rest.is_empty() { rest } else { rest.strip_prefix(b" ")?.trim_ascii_start() };
        self.time = self.append(time);
        (time.is_empty() || is_integer(time)).then_some(())
    }

    /// Text up to a byte that ends it and has no backslash before it; `None` if it is empty.
    #[inline(always)]
    fn name(&mut self, rest: &mut &[u8], ends: impl Fn(u8) -> bool) -> Option<Range<usize>> {
        let name = self.unescape(rest, ends, b", =\\");
        (!name.is_empty()).then_some(name)
    }

    #[inline(always)]
    fn key(&mut self, rest: &mut &[u8]) -> Option<Range<usize>> {
        let key = self.name(rest, |byte| matches!(byte, b',' | b' ' | b'='))?;
        *rest = rest.strip_prefix(b"=")?;
        Some(key)
    }

    /// A backslash before another byte than the `escaped` ones stands for itself.
    #[inline(always)]
    fn unescape(
        &mut self,
        rest: &mut &[u8],
        ends: impl Fn(u8) -> bool,
        escaped: &[u8],
    ) -> Range<usize> {
        let start = self.text.len();
        loop {
            let plain = rest.iter().position(|byte| *byte == b'\\' || ends(*byte));
            let (plain, behind) = rest.split_at(plain.unwrap_or(rest.len()));
            self.text.extend_from_slice(plain);
            *rest = behind;
            let (byte, behind) = match behind {
                [b'\\', byte, behind @ ..] if escaped.contains(byte) => (*byte, behind),
                [b'\\', behind @ ..] => (b'\\', behind),
                _ => return start..self.text.len(),
            };
            self.text.push(byte);
            *rest = behind;
        }
    }

    #[inline(always)]
    fn field(&mut self, rest: &mut &[u8]) -> Option<Pair> {
        let key = self.key(rest)?;
        if let [b'"', text @ ..] = *rest {
            *rest = text;
            let value = self.unescape(rest, |byte| byte == b'"', b"\"\\");
            *rest = rest.strip_prefix(b"\"")?;
            return Some(Pair { key, value, is_float: false });
        }
        let end = rest.iter().position(|byte| matches!(byte, b',' | b' '));
        let (word, behind) = rest.split_at(end.unwrap_or(rest.len()));
        *rest = behind;
        let is_of_float =
            |byte: &u8| matches!(byte, b'0'..=b'9' | b'.' | b'-' | b'+' | b'e' | b'E');
        let (value, is_float): (&[u8], _) = match word {
            b"t" | b"T" | b"true" | b"True" | b"TRUE" => (b"true", false),
            b"f" | b"F" | b"false" | b"False" | b"FALSE" => (b"false", false),
            // QuestDB's times end with t or n.
            [number @ .., b'i' | b'u' | b't' | b'n'] if is_integer(number) => (number, false),
            // QuestDB's clients write these, although InfluxDB refuses them.
            b"NaN" | b"Infinity" | b"-Infinity" => (word, false),
            [_, ..] if word.iter().all(is_of_float) => (word, true),
            _ => return None,
        };
        Some(Pair { key, value: self.append(value), is_float })
    }

    /// Adds some text, and returns its range.
    #[inline(always)]
    pub(super) fn append(&mut self, text: &[u8]) -> Range<usize> {
        self.text.extend_from_slice(text);
        self.text.len() - text.len()..self.text.len()
    }

    /// The text of a float without its noise: 0.3 for 0.30000000000000004. Digits that are no noise
    /// stay, also behind the ninth decimal.
    #[inline]
    pub(super) fn without_noise(&mut self, value: Range<usize>) -> Range<usize> {
        let text = &self.text[value.clone()];
        if text.len() <= FLOAT_DIGITS {
            return value;
        }
        let decimals = text.iter().rev().take_while(|byte| **byte != b'.').count();
        let float = str::from_utf8(text).ok().and_then(|text| text.parse::<f64>().ok());
        let Some(float) = float.filter(|_| decimals > DECIMALS && decimals < text.len()) else {
            return value;
        };
        let rounded: f64 = format!("{float:.0$e}", FLOAT_DIGITS - 1).parse().unwrap_or(float);
        let start = self.text.len();
        write!(self.text, "{rounded:e}").map_or(value, |()| start..self.text.len())
    }
}

fn is_integer(text: &[u8]) -> bool {
    let digits = text.strip_prefix(b"-").unwrap_or(text);
    !digits.is_empty() && digits.iter().all(u8::is_ascii_digit)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The measurement, the keys and values, and the time.
    fn parts(text: &str) -> Option<String> {
        let mut line = Line::default();
        let rest = line.read_measurement(text.as_bytes())?;
        line.read_rest(rest)?;
        let mut ranges = vec![line.measurement.clone()];
        for Pair { key, value, is_float } in core::mem::take(&mut line.pairs) {
            ranges.extend([key, if is_float { line.without_noise(value) } else { value }]);
        }
        ranges.push(line.time.clone());
        let texts = ranges.into_iter().map(|it| String::from_utf8_lossy(&line.text[it]));
        Some(Vec::from_iter(texts).join("|"))
    }

    #[test]
    fn escapes_and_types_are_read() {
        for (line, expected) in [
            ("m a=1", "m|a|1|"),
            (
                r"m\ 1\,x,t\=\ =v\,\ \\,u=a\b  a=-2i,b=3u,c=T  -5",
                r"m 1,x|t= |v, \|u|a\b|a|-2|b|3|c|true|-5",
            ),
            (r#"m=1 s="a, \"b\" =\\",e="" 7"#, r#"m=1|s|a, "b" =\|e||7"#),
            (
                "m a=0.30000000000000004,b=1e-07,c=123456789.123456789",
                "m|a|3e-1|b|1e-07|c|123456789.123456789|",
            ),
            ("m a=0.1234567891,b=12345678901234567", "m|a|0.1234567891|b|12345678901234567|"),
        ] {
            assert_eq!(parts(line).as_deref(), Some(expected), "{line}");
        }
        for line in [
            "m",
            "m,t=1",
            "m,t a=1",
            "m,t= a=1",
            ",t=1 a=1",
            "m a",
            "m a=",
            "m a=1,",
            "m a=x",
            "m a=1.5i",
            "m a=\"x",
            "m a=\"x\"5",
            "m a=1 1.5",
            "m a=1 5 6",
            "time,price,size",
        ] {
            assert_eq!(parts(line), None, "{line}");
        }
    }
}
