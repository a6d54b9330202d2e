//! Ticks as lines of CSV or JSON, with the same fields in both.

use crate::Extras;
use crate::digits::{Clock, LINE_BYTES, Line};
use zepto_abi::Tick;
use zepto_feed::csv::exported;
use zepto_market::word::{id_of, side_of};
use zepto_store::query::{KIND_NAMES, price_of};
use zepto_store::reading::Block;

/// The names of the kinds, each in one word, with their lengths.
const KINDS: [(u64, usize); KIND_NAMES.len()] = {
    let mut kinds = [(0, 0); KIND_NAMES.len()];
    let mut kind = 0;
    while kind < kinds.len() {
        let name = KIND_NAMES[kind].as_bytes();
        let mut word = [0; 8];
        word.split_at_mut(name.len()).0.copy_from_slice(name);
        kinds[kind] = (u64::from_le_bytes(word), name.len());
        kind += 1;
    }
    kinds
};
/// The most bytes by which the buffer grows. A short one doubles.
const GROWTH_BYTES: usize = 64 << 10;

/// A format with a line for each tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Text {
    /// CSV, which a feed reads back.
    Csv,
    /// JSON Lines.
    Json,
}

impl Text {
    /// What comes before the first tick.
    pub fn header(self) -> String {
        self.header_with(Extras::default())
    }

    pub(crate) fn header_with(self, extras: Extras) -> String {
        let [side, id] = [(extras.side, ",side"), (extras.id, ",id")]
            .map(|(is_wanted, name)| if is_wanted { name } else { "" });
        match self {
            Self::Csv => format!("{}{side}{id}\n", exported::HEADER),
            Self::Json => String::new(),
        }
    }
}

/// A buffer of lines.
#[derive(Debug)]
pub struct Lines {
    text: Text,
    extras: Extras,
    /// The lines, and room behind them.
    buffer: Vec<u8>,
    len: usize,
    /// The symbol of the next lines, as it is written.
    symbol: Vec<u8>,
    /// For event times and for receive times.
    clocks: [Clock; 2],
}

impl Lines {
    /// An empty buffer.
    pub fn new(text: Text) -> Self {
        Self::with(text, Extras::default())
    }

    pub(crate) fn with(text: Text, extras: Extras) -> Self {
        Self {
            text,
            extras,
            buffer: Vec::new(),
            len: 0,
            symbol: Vec::new(),
            clocks: Default::default(),
        }
    }

    /// The lines.
    pub fn bytes(&self) -> &[u8] {
        &self.buffer[..self.len]
    }

    /// Forgets the lines, and keeps their memory.
    pub fn clear(&mut self) {
        self.len = 0;
    }

    /// Adds the line of a tick.
    pub fn tick(&mut self, symbol: &str, tick: &Tick) {
        self.series(symbol, [*tick].into_iter());
    }

    /// Adds the lines of a block with all columns.
    pub fn block(&mut self, block: &Block) {
        let mut from = 0;
        for series in &block.series {
            let rows = from..from + series.rows as usize;
            from = rows.end;
            self.series(&series.name, rows.map(|row| block.tick(row, series.symbol)));
        }
    }

    #[inline(always)]
    fn series(&mut self, symbol: &str, ticks: impl Iterator<Item = Tick>) {
        self.symbol.clear();
        match self.text {
            Text::Csv => {
                self.symbol.extend_from_slice(exported::field(symbol).as_bytes());
                ticks.for_each(|tick| self.line::<false>(&tick));
            }
            Text::Json => {
                self.symbol.extend_from_slice(b"{\"symbol\":");
                serde_json::to_writer(&mut self.symbol, symbol).expect("memory takes any string");
                ticks.for_each(|tick| self.line::<true>(&tick));
            }
        }
    }

    #[inline(always)]
    fn line<const JSON: bool>(&mut self, tick: &Tick) {
        let start = self.len + self.symbol.len();
        if self.buffer.len() < start + LINE_BYTES {
            self.buffer.resize(start + start.clamp(LINE_BYTES, GROWTH_BYTES), 0);
        }
        self.buffer[self.len..start].copy_from_slice(&self.symbol);
        let room = self.buffer[start..].first_chunk_mut().expect("the buffer has grown");
        let mut line = Line { room, len: 0 };
        let either =
            |csv: &'static str, json: &'static str| if JSON { json } else { csv }.as_bytes();
        line.text(either(",", ",\"time\":\""));
        line.time(tick.event_time_ns, &mut self.clocks[0]);
        line.text(either(",", "\",\"kind\":\""));
        match KINDS.get(usize::from(tick.kind)) {
            Some((name, len)) => line.word(*name, *len),
            None => line.integer(tick.kind.into()),
        }
        line.text(either(",", "\",\"price\":"));
        match price_of(tick) {
            Some(price) => {
                line.word(b'-'.into(), usize::from(price < 0));
                line.decimal(price.unsigned_abs());
            }
            None => line.text(either("", "null")),
        }
        line.text(either(",", ",\"size\":"));
        line.decimal(tick.size);
        line.text(either(",", ",\"flags\":"));
        line.integer(tick.flags.into());
        line.text(either(",", ",\"received\":"));
        if tick.receive_time_ns == 0 {
            line.text(either("", "null"));
        } else {
            line.text(either("", "\""));
            line.time(tick.receive_time_ns, &mut self.clocks[1]);
            line.text(either("", "\""));
        }
        line.text(either(",", ",\"user_0\":"));
        line.integer(tick.user[0]);
        line.text(either(",", ",\"user_1\":"));
        line.integer(tick.user[1]);
        line.text(either(",", ",\"sequence\":"));
        line.integer(tick.sequence);
        if self.extras.side {
            line.text(either(",", ",\"side\":"));
            match side_of(tick) {
                Some(side) => {
                    line.text(either("", "\""));
                    line.text(side.as_bytes());
                    line.text(either("", "\""));
                }
                None => line.text(either("", "null")),
            }
        }
        if self.extras.id {
            line.text(either(",", ",\"id\":"));
            match id_of(tick) {
                Some(id) => line.integer(id),
                None => line.text(either("", "null")),
            }
        }
        line.text(either("\n", "}\n"));
        self.len = start + line.len;
    }
}
