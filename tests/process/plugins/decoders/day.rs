//! A random day in ITCH 5.0, and the books and volumes that it must give.

use std::collections::BTreeMap;
use zepto_core::hash::mix;

/// The time of the first message: 4 o'clock.
pub const OPEN_NS: u64 = 4 * 3_600_000_000_000;

#[derive(Clone, Copy)]
struct Order {
    side: u8,
    dollars: u32,
    shares: u32,
}

pub struct Stock {
    pub name: &'static str,
    pub volume: u64,
    orders: BTreeMap<u64, Order>,
}

impl Stock {
    /// The lines of `query book --csv`.
    pub fn levels(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (side, name, sign) in [(b'B', "bid", -1), (b'S', "ask", 1)] {
            let mut levels = BTreeMap::<i64, Vec<u32>>::new();
            for order in self.orders.values().filter(|order| order.side == side) {
                levels.entry(sign * i64::from(order.dollars)).or_default().push(order.shares);
            }
            for (level, (price, orders)) in (1..).zip(levels) {
                let size: u32 = orders.iter().sum();
                lines.push(format!("{name},{level},{},{size},{}", price.abs(), orders.len()));
            }
        }
        lines
    }
}

#[derive(Default)]
pub struct Day {
    pub bytes: Vec<u8>,
    /// The offset of each message.
    pub offsets: Vec<usize>,
    pub stocks: Vec<Stock>,
    /// The ticks that stay stored.
    pub ticks: u64,
    seed: u64,
}

impl Day {
    pub fn random(seed: u64, messages: usize) -> Self {
        let mut day = Self { seed: mix(seed), ..Self::default() };
        for (index, name) in ["AAPL", "BRK.A", "ZXZZT+WS"].into_iter().enumerate() {
            day.stocks.push(Stock { name, volume: 0, orders: BTreeMap::new() });
            day.write(b'R', index, 1, &[format!("{name:28}").as_bytes()]);
        }
        while day.offsets.len() < messages {
            day.step();
        }
        // A hidden trade that is broken: its report stays, and it does not.
        let [shares, price] = [7, 990_000].map(u32::to_be_bytes);
        let trade = 1u64.to_be_bytes();
        day.write(b'P', 0, 0, &[&[0; 8], b"B", &shares, b"AAPL    ", &price, &trade]);
        day.write(b'B', 0, 1, &[&trade]);
        day.write(b'S', 0, 0, &[b"C"]);
        day
    }

    fn below(&mut self, end: u32) -> u32 {
        self.seed += 1;
        (mix(self.seed) % u64::from(end)) as u32
    }

    /// Appends a message of the stock with this index, which gives so many ticks.
    fn write(&mut self, kind: u8, index: usize, ticks: u64, fields: &[&[u8]]) {
        // Four messages share a time. The tracking number is above it.
        let time = 0xabcd << 48 | (OPEN_NS + self.offsets.len() as u64 / 4 * 1_000_000);
        let body = [&[kind, 1, index as u8][..], &time.to_be_bytes(), &fields.concat()].concat();
        self.offsets.push(self.bytes.len());
        self.bytes.extend((body.len() as u16).to_be_bytes());
        self.bytes.extend(body);
        self.ticks += ticks;
    }

    fn new_order(&mut self, side: u8) -> Order {
        let dollars = if side == b'B' { 80 } else { 101 } + self.below(20);
        Order { side, dollars, shares: 1 + self.below(500) }
    }

    fn step(&mut self) {
        let index = self.below(3) as usize;
        let name = format!("{:8}", self.stocks[index].name);
        // Some references need all 64 bits.
        let number = self.offsets.len() as u64;
        let new_id = number << [0, 44][self.below(2) as usize];
        let kind = b"AAAAFECXDUPQN"[self.below(13) as usize];
        let chosen = self.below(self.stocks[index].orders.len().max(1) as u32) as usize;
        let old = self.stocks[index].orders.iter().nth(chosen).map(|(id, order)| (*id, *order));
        let side =
            old.filter(|_| kind == b'U').map_or(b"BS"[self.below(2) as usize], |it| it.1.side);
        let new = self.new_order(side);
        let (shares, price) = (new.shares.to_be_bytes(), (new.dollars * 10_000).to_be_bytes());
        let (name, trade) = (name.as_bytes(), number.to_be_bytes());
        match (kind, old) {
            (b'A' | b'F', _) => {
                let firm: &[u8] = if kind == b'F' { b"FIRM" } else { b"" };
                self.write(
                    kind,
                    index,
                    1,
                    &[&new_id.to_be_bytes(), &[side], &shares, name, &price, firm],
                );
                self.stocks[index].orders.insert(new_id, new);
            }
            (b'P', _) => {
                self.write(kind, index, 1, &[&[0; 8], b"B", &shares, name, &price, &trade]);
                self.stocks[index].volume += u64::from(new.shares);
            }
            (b'Q', _) => {
                self.write(kind, index, 1, &[&[0; 4], &shares, name, &price, &trade, b"O"]);
                self.stocks[index].volume += u64::from(new.shares);
            }
            (b'N', _) | (_, None) => self.write(b'N', index, 0, &[name, b"A"]),
            (_, Some((id, order))) => {
                let is_whole = matches!(kind, b'D' | b'U');
                let lost = if is_whole { order.shares } else { order.shares.min(new.shares) };
                let is_printed = kind == b'E' || kind == b'C' && self.below(2) == 0;
                let (reference, lost_shares) = (id.to_be_bytes(), lost.to_be_bytes());
                match kind {
                    b'E' => self.write(kind, index, 3, &[&reference, &lost_shares, &trade]),
                    b'C' => {
                        let printable = if is_printed { b"Y" } else { b"N" };
                        let ticks = 2 + u64::from(is_printed);
                        self.write(
                            kind,
                            index,
                            ticks,
                            &[&reference, &lost_shares, &trade, printable, &price],
                        );
                    }
                    b'X' => self.write(kind, index, 1, &[&reference, &lost_shares]),
                    b'D' => self.write(kind, index, 1, &[&reference]),
                    _ => self.write(
                        kind,
                        index,
                        2,
                        &[&reference, &new_id.to_be_bytes(), &shares, &price],
                    ),
                }
                let stock = &mut self.stocks[index];
                stock.volume += if is_printed { lost.into() } else { 0 };
                stock.orders.remove(&id);
                let rest = Order { shares: order.shares - lost, ..order };
                stock.orders.extend((rest.shares > 0).then_some((id, rest)));
                stock.orders.extend((kind == b'U').then_some((new_id, new)));
            }
        }
    }
}
