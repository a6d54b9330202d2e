//! The exchange of each symbol in a file that names exchanges.
//!
//! Ticks carry a *tag* of their exchange in the lower 48 bits of their second user word. So a later
//! feed can see that a symbol belongs to another exchange. A trade with its id has room for only
//! seven bits of the tag, in its mark.

use xxhash_rust::xxh3::xxh3_64;
use zepto_abi::{Kind, Tick};
use zepto_market::word::{self, mark};

use crate::error::{UnclearError, clip};

/// The upper 16 bits of every tag. The lower 32 are a checksum of the exchange's name.
const TAG_MARK: u64 = 0xe7c4 << 32;

/// The exchange of each symbol of a feed.
#[derive(Clone, Debug, Default)]
pub struct Exchanges {
    /// Exchange names by symbol index; empty for a symbol without an exchange.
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

    /// Adds an exchange tag to a row's user word. A trade with an id takes only seven bits of the
    /// tag, and any other word whose id bits are in use stays unchanged.
    #[inline]
    pub fn tagged(word: u64, tag: u64) -> u64 {
        match word::parts(word) {
            _ if tag == 0 => word,
            (mark::TRADE_WITH_ID, side, id) => word::of(mark::TRADE_WITH_TAG | tag as u8, side, id),
            (.., 0) => word | tag,
            _ => word,
        }
    }

    /// Whether a tick has the tag of another exchange than a symbol's.
    pub fn contradicts(&self, symbol: usize, tick: &Tick) -> bool {
        let (mark, _, stored) = word::parts(tick.user[1]);
        let own = self.tag(symbol);
        own != 0
            && match word::id_of(tick).filter(|_| tick.kind == Kind::TRADE) {
                Some(_) => ![mark::TRADE_WITH_ID, mark::TRADE_WITH_TAG | own as u8].contains(&mark),
                None => stored >> 32 == TAG_MARK >> 32 && stored != own,
            }
    }

    /// The error for a symbol that would have the ticks of two exchanges.
    pub fn conflict(&self, symbol: &str, exchange: &[u8], earlier: Option<&[u8]>) -> UnclearError {
        UnclearError::SeveralExchanges {
            symbol: symbol.into(),
            exchange: clip(exchange),
            earlier: earlier.map(clip),
            advice: self.advice.clone(),
        }
    }

    /// Records the exchange of a symbol. Returns false if the symbol already has a different one.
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
