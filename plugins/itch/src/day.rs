//! The stocks and open orders of a day, and the ticks that each message gives.
//!
//! Most messages name only an order, so its side, price and open shares are remembered. ITCH has no
//! checksums: a message that contradicts the earlier ones is the only sign of damage.

use crate::fault::Fault;
use crate::message::{Body, Message, Stock};
use foldhash::fast::FixedState;
use hashbrown::hash_map::{Entry, HashMap};
use std::collections::BTreeSet;
use zepto_sdk::{Side, Tick, TickKind, TicksWriter};

/// A share, and the last digit of a price, in the units of a tick.
const SHARE: u64 = 1_000_000_000;
const PRICE_DIGIT: i64 = 100_000;
/// A stock's timestamp that steps back further is damaged, or the one before it is.
const STEP_BACK_NS_MAX: u64 = 1_000_000_000;

/// What the messages so far have said.
pub(crate) struct Day {
    /// By locate code.
    listings: Vec<Option<Listing>>,
    /// The stocks of these.
    stocks: BTreeSet<Stock>,
    /// By reference number; only those of chosen stocks.
    orders: HashMap<u64, Order, FixedState>,
    /// The stocks that give ticks; `None` for all.
    chosen: Option<BTreeSet<String>>,
    pub has_ended: bool,
}

#[derive(Clone, Copy)]
struct Listing {
    stock: Stock,
    /// The length of the symbol without its spaces.
    length: u8,
    is_chosen: bool,
    /// The time of its last message.
    time_ns: u64,
}

#[derive(Clone, Copy)]
struct Order {
    price: u32,
    shares: u32,
    locate: u16,
    side: Side,
}

impl Listing {
    fn new(stock: Stock, chosen: Option<&BTreeSet<String>>) -> Result<Self, Fault> {
        let symbol = str::from_utf8(&stock).map_err(|_| Fault::Symbol)?.trim_end_matches(' ');
        if symbol.is_empty() || !symbol.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
            return Err(Fault::Symbol);
        }
        let is_chosen = chosen.is_none_or(|chosen| chosen.contains(symbol));
        Ok(Self { stock, length: symbol.len() as u8, is_chosen, time_ns: 0 })
    }

    /// A tick of this stock at the time of its last message.
    #[inline]
    fn tick(&self, kind: TickKind) -> Tick<'_> {
        Tick::new(kind, &self.stock[..self.length.into()], self.time_ns)
    }

    /// The same about some shares of an order.
    #[inline]
    fn tick_of_order(&self, kind: TickKind, id: u64, order: Order) -> Tick<'_> {
        let mut tick = self.tick(kind);
        tick.price = Some(i64::from(order.price) * PRICE_DIGIT);
        tick.size = u64::from(order.shares) * SHARE;
        tick.side = Some(order.side);
        tick.id = id;
        tick
    }
}

impl Day {
    pub(crate) fn new(chosen: Option<BTreeSet<String>>) -> Self {
        let orders = HashMap::with_hasher(FixedState::default());
        Self { listings: Vec::new(), stocks: BTreeSet::new(), orders, chosen, has_ended: false }
    }

    /// Appends the ticks of a message.
    #[inline]
    pub(crate) fn take(&mut self, message: &Message, out: &mut TicksWriter) -> Result<(), Fault> {
        let &Message { locate, time_ns, ref body } = message;
        let stock = match *body {
            Body::End => {
                self.has_ended = true;
                out.note("system event, no tick");
                self.note_unlisted(out);
                return Ok(());
            }
            Body::Other(what) => {
                out.note(what);
                return Ok(());
            }
            Body::Directory { stock } | Body::Add { stock, .. } | Body::Trade { stock, .. } => {
                Some(stock)
            }
            _ => None,
        };
        let index = usize::from(locate);
        let known = self.listings.get(index).copied().flatten();
        let mut listing = match (known, stock) {
            (Some(known), Some(stock)) if known.stock != stock => {
                return Err(Fault::OtherSymbol { locate });
            }
            (Some(known), _) => known,
            (None, Some(stock)) if self.stocks.contains(&stock) => {
                return Err(Fault::OtherLocate { locate });
            }
            (None, Some(stock)) => Listing::new(stock, self.chosen.as_ref())?,
            (None, None) => return Err(Fault::UnknownLocate(locate)),
        };
        let by_ns = listing.time_ns.saturating_sub(time_ns);
        if by_ns > STEP_BACK_NS_MAX {
            return Err(Fault::TimeStepsBack { by_ns });
        }
        // Books apply ticks by their times, so those of a stock must keep their order.
        // A break must follow its trade also when the trade is stored again.
        let earliest_ns = listing.time_ns + u64::from(matches!(body, Body::Break { .. }));
        listing.time_ns = earliest_ns.max(time_ns);
        match body {
            _ if !listing.is_chosen => out.note("message of a stock that is not chosen, no tick"),
            Body::Directory { .. } if known.is_some() => out.note("change of a listing, no tick"),
            _ => {
                self.take_of_stock(&listing, message, out)?;
                if by_ns > 0 {
                    out.note("message whose time steps back, stored at the last time of its stock");
                }
            }
        }
        if known.is_none() {
            self.stocks.insert(listing.stock);
            self.listings.resize(self.listings.len().max(index + 1), None);
        }
        self.listings[index] = Some(listing);
        Ok(())
    }

    /// Counts the chosen stocks that no message has named, such as a misspelled one.
    #[cold]
    fn note_unlisted(&self, out: &mut TicksWriter) {
        let listed = self.listings.iter().flatten().filter(|listing| listing.is_chosen).count();
        for _ in listed..self.chosen.as_ref().map_or(0, BTreeSet::len) {
            out.note("name in `symbols` that this day does not have");
        }
    }

    #[inline]
    fn take_of_stock(
        &mut self,
        listing: &Listing,
        &Message { locate, ref body, .. }: &Message,
        out: &mut TicksWriter,
    ) -> Result<(), Fault> {
        match *body {
            Body::Directory { .. } => out.push(&listing.tick(TickKind::OrdersClear)),
            Body::Add { order: id, side, shares, price, .. } => {
                let order = Order { price, shares, locate, side };
                self.check_free(id)?;
                self.orders.insert(id, order);
                out.push(&listing.tick_of_order(TickKind::OrderAdd, id, order));
            }
            Body::Execute { order: id, shares, trade, is_printable, price } => {
                let lost = self.reduce(id, locate, Some(shares))?;
                let filled = Order { price: price.unwrap_or(lost.price), ..lost };
                // Other executions are part of a cross, which has its own trade.
                if is_printable {
                    let side = if lost.side == Side::Buy { Side::Sell } else { Side::Buy };
                    out.push(&listing.tick_of_order(
                        TickKind::Trade,
                        trade,
                        Order { side, ..filled },
                    ));
                }
                out.push(&listing.tick_of_order(TickKind::OrderFill, id, filled));
                out.push(&listing.tick_of_order(TickKind::OrderCancel, id, lost));
            }
            Body::Cancel { order: id, shares } => {
                let lost = self.reduce(id, locate, shares)?;
                out.push(&listing.tick_of_order(TickKind::OrderCancel, id, lost));
            }
            Body::Replace { order: id, new_order, shares, price } => {
                self.check_free(new_order)?;
                let old = self.reduce(id, locate, None)?;
                let new = Order { price, shares, ..old };
                self.orders.insert(new_order, new);
                out.push(&listing.tick_of_order(TickKind::OrderCancel, id, old));
                out.push(&listing.tick_of_order(TickKind::OrderAdd, new_order, new));
            }
            Body::Trade { shares: 0, .. } => out.note("cross without shares, no tick"),
            Body::Trade { shares, price, trade, .. } => {
                let mut tick = listing.tick(TickKind::Trade);
                tick.size = shares.checked_mul(SHARE).ok_or(Fault::CrossTooLarge(shares))?;
                tick.price = Some(i64::from(price) * PRICE_DIGIT);
                tick.id = trade;
                out.push(&tick);
            }
            Body::Break { trade: 0 } => {
                return Err(Fault::Field { name: "match number", value: b'0' });
            }
            Body::Break { trade } => {
                let mut tick = listing.tick(TickKind::TradeCancel);
                tick.id = trade;
                out.push(&tick);
            }
            Body::End | Body::Other(_) => {}
        }
        Ok(())
    }

    #[inline]
    fn check_free(&self, id: u64) -> Result<(), Fault> {
        if id == 0 || self.orders.contains_key(&id) {
            Err(Fault::TakenReference(id))
        } else {
            Ok(())
        }
    }

    /// Takes shares from an order, or all. Returns the part that it has lost.
    #[inline]
    fn reduce(&mut self, id: u64, locate: u16, shares: Option<u32>) -> Result<Order, Fault> {
        let Entry::Occupied(mut entry) = self.orders.entry(id) else {
            return Err(Fault::UnknownOrder(id));
        };
        let order = *entry.get();
        if order.locate != locate {
            return Err(Fault::OrderOfOtherSymbol(id));
        }
        let shares = shares.unwrap_or(order.shares);
        match order.shares.checked_sub(shares) {
            None => return Err(Fault::TooManyShares { order: id, shares, open: order.shares }),
            Some(0) => _ = entry.remove(),
            Some(left) => entry.get_mut().shares = left,
        }
        Ok(Order { shares, ..order })
    }
}
