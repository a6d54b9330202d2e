//! Feed positions: how much input a feed has consumed, and a checksum of that input.
//!
//! A file that is fed again resumes only if it begins with the same bytes. If the bytes alone do
//! not determine the rows and their order, the rows are compared instead.

use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use super::{Feed, Row, Rules};

/// The end of the last row that a feed gave out, in the decompressed input.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The byte offset of the position; or, if the highest bit is set, the number of rows before
    /// it.
    pub bytes: u64,
    /// The checksum of the bytes or rows before the position.
    pub checksum: u64,
}

/// Marks a position that counts rows.
const IN_ROWS: u64 = 1 << 63;

impl Position {
    pub(super) fn counts_rows(&self) -> bool {
        self.bytes & IN_ROWS != 0
    }

    /// Adds a [reading](Feed::reading) to the checksum, or removes it again.
    pub(super) fn toggled(self, reading: u64) -> Self {
        Self { checksum: self.checksum ^ reading, ..self }
    }
}

/// The running checksum of an input.
pub(super) struct Digest {
    hasher: Xxh3,
    bytes: u64,
}

impl Digest {
    pub(super) fn new() -> Self {
        Self { hasher: Xxh3::new(), bytes: 0 }
    }

    #[inline]
    pub(super) fn update(&mut self, bytes: &[u8]) {
        self.hasher.update(bytes);
        self.bytes += bytes.len() as u64;
    }

    pub(super) fn position(&self) -> Position {
        Position { bytes: self.bytes, checksum: self.hasher.digest() }
    }
}

/// The running checksum of rows. The cluster stores it, so it must not change between releases.
#[derive(Default)]
pub(super) struct RowDigest {
    position: Position,
    /// By symbol: the checksum of its name.
    names: Vec<u64>,
}

impl RowDigest {
    pub(super) fn update(&mut self, rows: &[Row], names: &[String]) {
        const KEYS: [u64; 6] = [
            0x9e37_79b9_7f4a_7c15,
            0xbf58_476d_1ce4_e5b9,
            0x94d0_49bb_1331_11eb,
            0xd6e8_feb8_6659_fd93,
            0xc2b2_ae3d_27d4_eb4f,
            0xff51_afd7_ed55_8ccd,
        ];
        let fold = |a: u64, b: u64| {
            let product = u128::from(a) * u128::from(b);
            product as u64 ^ (product >> 64) as u64
        };
        self.names.extend(names[self.names.len()..].iter().map(|name| xxh3_64(name.as_bytes())));
        self.position.bytes += rows.len() as u64;
        self.position.checksum = rows.iter().fold(self.position.checksum, |sum, row| {
            let series = self.names[row.symbol as usize] ^ u64::from(row.kind) << 8;
            let series = series ^ row.extras.word(0).rotate_left(16);
            let series = series ^ fold(row.field_word(), KEYS[0]);
            let row = fold(row.event_time_ns ^ KEYS[0], row.price.cast_unsigned() ^ KEYS[1])
                ^ fold(row.size ^ KEYS[2], series ^ u64::from(row.flags))
                ^ fold(row.receive_time_ns ^ KEYS[3], row.word ^ KEYS[4]);
            fold(sum ^ row, KEYS[5])
        });
    }

    pub(super) fn position(&self) -> Position {
        Position { bytes: self.position.bytes | IN_ROWS, ..self.position }
    }
}

/// Rows that are read at a time to compare a feed with positions.
const CHUNK_ROWS: usize = 4096;

/// The furthest position whose rows a feed begins with.
pub(super) fn furthest_in_rows(positions: &[Position], feed: &mut dyn Feed) -> Option<Found> {
    let mut positions = positions.to_vec();
    positions.sort_unstable();
    let mut digest = RowDigest::default();
    let mut found = None;
    let mut rows = Vec::new();
    for position in positions {
        while let left @ 1.. = position.bytes - digest.position().bytes {
            if rows.is_empty() {
                // The rows end at an error, which is reported when the file is fed.
                drop(feed.next_batch(&mut rows, CHUNK_ROWS));
            }
            if rows.is_empty() {
                return found;
            }
            let count = rows.len().min(left.try_into().unwrap_or(usize::MAX));
            digest.update(rows.drain(..count).as_slice(), feed.names());
        }
        if digest.position() == position {
            found = Some(Found::at(position));
        }
    }
    found
}

/// Bytes that are read at a time to compare an input with positions.
const CHUNK_BYTES: usize = 256 << 10;

/// A stored position whose checksum matches the start of the input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Found {
    /// The position.
    pub position: Position,
    /// Whether the position is in the middle of a line, because the line was unterminated when its
    /// row was stored and has grown since.
    pub is_inside_line: bool,
    /// The rules with which its feed continues.
    pub rules: Rules,
}

impl Found {
    fn at(position: Position) -> Self {
        Self { position, is_inside_line: false, rules: Rules::Current }
    }
}

/// The furthest position whose bytes an input begins with.
pub(super) fn furthest<E>(
    positions: &[Position],
    mut read: impl FnMut(&mut [u8]) -> Result<usize, E>,
) -> Result<Option<Found>, E> {
    let mut positions = positions.to_vec();
    positions.sort_unstable();
    let mut digest = Digest::new();
    let mut chunk = vec![0; CHUNK_BYTES];
    let mut found = None;
    let mut last = b'\n';
    for position in positions {
        while digest.bytes < position.bytes {
            let left = (position.bytes - digest.bytes).min(CHUNK_BYTES as u64) as usize;
            let bytes = read(&mut chunk[..left])?;
            let Some(newest) = chunk[..bytes].last() else { return Ok(found) };
            note_next(&mut found, &digest, last, chunk[0]);
            last = *newest;
            digest.update(&chunk[..bytes]);
        }
        if digest.position() == position {
            found = Some(Found::at(position));
        }
    }
    if found.is_some_and(|found| found.position.bytes == digest.bytes) && read(&mut chunk[..1])? > 0
    {
        note_next(&mut found, &digest, last, chunk[0]);
    }
    Ok(found)
}

/// Notes the byte that follows a position which was just found.
fn note_next(found: &mut Option<Found>, digest: &Digest, last: u8, next: u8) {
    if let Some(found) = found
        && found.position.bytes == digest.bytes
    {
        found.is_inside_line = last != b'\n' && !matches!(next, b'\n' | b'\r');
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    fn of(bytes: &[u8]) -> Position {
        let mut digest = Digest::new();
        digest.update(bytes);
        digest.position()
    }

    #[test]
    fn furthest_position_of_equal_bytes_counts() {
        let text = "0123456789".repeat(CHUNK_BYTES / 4);
        let all = text.as_bytes();
        let half = &text.as_bytes()[..text.len() / 2];
        let longer = Position { bytes: all.len() as u64 + 1, checksum: 7 };
        let find = |mut input: &[u8], positions: &[Position]| {
            furthest(positions, |room| input.read(room)).unwrap().map(|found| found.position)
        };
        assert_eq!(find(all, &[of(all), longer, of(half), of(b"01")]), Some(of(all)));
        assert_eq!(find(half, &[of(all), of(half), of(b"01")]), Some(of(half)));
        assert_eq!(find(b"01x", &[of(b"012"), of(b"01")]), Some(of(b"01")));
        assert_eq!(find(b"x", &[of(b"0")]), None);
        assert_eq!(find(all, &[]), None);
    }

    #[test]
    fn position_inside_line_is_noticed() {
        let is_inside = |before: &str, after: &str| {
            let text = format!("{before}{after}");
            let longer = Position { bytes: 99, checksum: 7 };
            let furthest = |positions: &[Position]| {
                let mut input = text.as_bytes();
                furthest(positions, |room| input.read(room)).unwrap().unwrap().is_inside_line
            };
            let alone = furthest(&[of(before.as_bytes())]);
            assert_eq!(furthest(&[of(before.as_bytes()), longer]), alone, "{text:?}");
            alone
        };
        assert!(is_inside("a\n10,1", "000\n"));
        assert!(!is_inside("a\n10,1", "\n2\n") && !is_inside("a\n10,1", "\r\n2"));
        assert!(!is_inside("a\n10,1\n", "2,2\n") && !is_inside("a\n10,1", ""));
    }
}
