//! Packs numbers in groups of eight. A group is one byte with a width in bits, and as many bytes
//! with its numbers, the lowest bit first. So a large number makes only its own group long.

/// The numbers of a group.
pub(crate) type Group = [u64; 8];
/// The bytes that are touched for a group: its own, and some after them.
pub(crate) type Window = [u8; 72];

/// The widest numbers that fit a word together with the rest of a byte. Wider ones take 64 bits.
const SHIFTED_BITS_MAX: usize = 56;
/// The widest numbers of which four fit a word together with half a byte.
const QUARTER_BITS_MAX: usize = 15;

/// Writes a group, and returns the number of its bytes.
#[inline(always)]
pub(crate) fn pack(group: &Group, [head, bytes @ ..]: &mut Window) -> usize {
    let bits = group.iter().fold(0, |bits, number| bits | number);
    let mut width = (u64::BITS - bits.leading_zeros()) as usize;
    if width <= SHIFTED_BITS_MAX / 2 {
        let pairs: [u64; 4] = core::array::from_fn(|at| group[2 * at] | group[2 * at + 1] << width);
        shift_in(&pairs, 2 * width, bytes);
    } else if width <= SHIFTED_BITS_MAX {
        shift_in(group, width, bytes);
    } else {
        width = 64;
        bytes[..width].copy_from_slice(group.map(u64::to_le_bytes).as_flattened());
    }
    *head = width as u8;
    1 + width
}

#[inline(always)]
fn shift_in<const N: usize>(numbers: &[u64; N], width: usize, bytes: &mut [u8; 71]) {
    let mut word = 0;
    for (place, number) in numbers.iter().enumerate() {
        let byte = place * width / 8 % 64;
        let bit = place * width % 8;
        word |= number << bit;
        bytes[byte..byte + 8].copy_from_slice(&word.to_le_bytes());
        word >>= (bit + width) & SHIFTED_BITS_MAX;
    }
}

/// Reads the group at the start of `bytes`, and advances `bytes` past the group.
#[inline(always)]
pub(crate) fn unpack(bytes: &mut &[u8]) -> Option<Group> {
    let mut padded: Window;
    let [width, window @ ..] = match bytes.first_chunk() {
        Some(window) => window,
        None => {
            padded = [0; _];
            padded[..bytes.len()].copy_from_slice(bytes);
            &padded
        }
    };
    let width = usize::from(*width);
    let mask = match width {
        0..=SHIFTED_BITS_MAX => (1 << width) - 1,
        64 => u64::MAX,
        _ => return None,
    };
    *bytes = bytes.get(1 + width..)?;
    Some(match width {
        0..=QUARTER_BITS_MAX => shift_out::<4>(window, width, mask),
        _ => shift_out::<1>(window, width, mask),
    })
}

/// Reads a word for each `N` numbers. With four, one shift of a vector takes them apart.
#[inline(always)]
fn shift_out<const N: usize>(bytes: &[u8; 71], width: usize, mask: u64) -> Group {
    let mut group = [0; 8];
    for (place, numbers) in group.as_chunks_mut::<N>().0.iter_mut().enumerate() {
        let (byte, bit) = (place * N * width / 8 % 64, place * N * width % 8);
        let word = bytes[byte..].first_chunk().map_or(0, |word| u64::from_le_bytes(*word)) >> bit;
        *numbers = core::array::from_fn(|at| word >> (at * width) & mask);
    }
    group
}

/// Takes a group from some bytes without reading its numbers.
pub(crate) fn skip(bytes: &mut &[u8]) -> Option<()> {
    bytes.split_off(..=usize::from(*bytes.first()?)).map(drop)
}
