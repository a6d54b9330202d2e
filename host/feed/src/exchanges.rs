//! The exchange of each symbol in a file that names exchanges.
//!
//! Ticks carry a *tag* of their exchange in the lower 48 bits of their second user word. So a later
//! feed can see that a symbol belongs to another exchange.

use xxhash_rust::xxh3::xxh3_64;

use crate::error::clip;

/// The upper 16 bits of every tag. The lower 32 are a checksum of the exchange's name.
const TAG_MARK: u64 = 0xe7c4 << 32;
const TAG_BITS: u64 = (1 << 48) - 1;

/// The exchange of each symbol of a feed.
#[derive(Clone, Debug, Default)]
pub struct Exchanges {
    /// By the index of the symbol; empty if there is none.
    names: Vec<Box<[u8]>>,
    /// The flags that keep two exchanges apart, or merge them.
    pub(crate) advice: String,
}

impl Exchanges {
    /// The exchange of a symbol, if the file has named one.
    pub fn of(&self, symbol: usize) -> Option<&[u8]> {
        self.names.get(symbol).map(|name| &**name).filter(|name| !name.is_empty())
    }

    /// The tag of a symbol's exchange, or zero.
    pub fn tag(&self, symbol: usize) -> u64 {
        let tag = |name: &[u8]| TAG_MARK | xxh3_64(&name.to_ascii_lowercase()) >> 32;
        self.of(symbol).map_or(0, tag)
    }

    /// Whether the second user word of a tick has the tag of another exchange than a symbol's.
    pub fn contradicts(&self, symbol: usize, word: u64) -> bool {
        let (stored, own) = (word & TAG_BITS, self.tag(symbol));
        own != 0 && stored >> 32 == TAG_MARK >> 32 && stored != own
    }

    /// Says that a symbol would have the ticks of two exchanges, and what to do.
    pub fn conflict(&self, symbol: &str, exchange: &[u8], earlier: Option<&[u8]>) -> String {
        let earlier = earlier.map_or("another one".to_owned(), |name| format!("`{}`", clip(name)));
        format!(
            "{symbol} is of the exchange `{}` here, but has ticks of {earlier} already; {}",
            clip(exchange),
            self.advice
        )
    }

    /// Notes the exchange of a symbol. Returns whether it had no other one.
    #[inline]
    pub(crate) fn keep(&mut self, symbol: usize, exchange: &[u8]) -> bool {
        if let Some(earlier) = self.of(symbol) {
            return earlier.eq_ignore_ascii_case(exchange);
        }
        self.names.resize(self.names.len().max(symbol + 1), Box::default());
        self.names[symbol] = exchange.into();
        true
    }
}
