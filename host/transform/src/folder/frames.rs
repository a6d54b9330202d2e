//! The frames of a file. Each has its length and a checksum in eight bytes each, then a value in
//! postcard, and then plain bytes.

use serde::Serialize;
use serde::de::DeserializeOwned;
use xxhash_rust::xxh3::{Xxh3Default, xxh3_64};
use zepto_core::Tick;
use zepto_core::slot::{Slot, slot_of, tick_of};

const WORD: usize = size_of::<u64>();

/// The bytes were not written like this, and no interrupted write explains them.
#[derive(Debug)]
pub(super) struct Malformed;

/// The beginning of a frame, which `rest` completes.
pub(super) fn frame(value: &impl Serialize, rest: &[u8]) -> Vec<u8> {
    let value = postcard::to_vec(value).expect("plain data has an encoding");
    let mut hasher = Xxh3Default::new();
    hasher.update(&value);
    hasher.update(rest);
    let len = (value.len() + rest.len()) as u64;
    [&len.to_le_bytes()[..], &hasher.digest().to_le_bytes(), &value].concat()
}

/// The frames that are left to read.
pub(super) struct Frames<'a>(pub &'a [u8]);

impl<'a> Frames<'a> {
    /// The next value and its plain bytes; `None` at the end, or at a last frame that is torn.
    pub fn next<T: DeserializeOwned>(&mut self) -> Result<Option<(T, &'a [u8])>, Malformed> {
        match self.take() {
            Some((content, true)) => {
                postcard::take_from_bytes(content).map(Some).or(Err(Malformed))
            }
            // A frame is written only after the one before it is synced.
            Some((_, false)) if matches!(self.take(), Some((_, true))) => Err(Malformed),
            _ => Ok(None),
        }
    }

    /// The content of the next frame, and whether it has its checksum.
    fn take(&mut self) -> Option<(&'a [u8], bool)> {
        let mut word = || Some(u64::from_le_bytes(self.0.split_off(..WORD)?.try_into().ok()?));
        let (len, checksum) = (word()?, word()?);
        let content = self.0.split_off(..usize::try_from(len).ok()?)?;
        Some((content, xxh3_64(content) == checksum))
    }
}

pub(super) fn bytes_of(ticks: &[Tick]) -> Vec<u8> {
    let slots = Vec::from_iter(ticks.iter().map(|tick| slot_of(tick).map(u64::to_le_bytes)));
    slots.into_flattened().into_flattened()
}

pub(super) fn ticks_of(bytes: &[u8]) -> Vec<Tick> {
    let slots = bytes.as_chunks::<WORD>().0.as_chunks::<{ size_of::<Slot>() / WORD }>().0;
    slots.iter().map(|words| tick_of(&words.map(u64::from_le_bytes))).collect()
}
