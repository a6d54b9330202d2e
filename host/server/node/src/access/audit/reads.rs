//! Who has read which ticks in bulk.
//!
//! One export is thousands of requests. So they are collected for some seconds, and give one line
//! for each reader, table and range of times.

use crate::access::Caller;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use zepto_control::State;
use zepto_core::lock::Lock;
use zepto_protocol::message::{Query, QueryKind, ReadRequest, Request, SeriesQuery};
use zepto_store::query::TimeRange;
use zepto_store::reading::Wanted;

/// Ranges of one reader and table that get their own lines. Further ones widen the last line.
const RANGES_MAX: usize = 16;

/// The reads since the last lines.
#[derive(Default)]
pub(super) struct Reads(BTreeMap<Reader, Vec<Read>>);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Reader {
    identity: String,
    machine: IpAddr,
    /// `scan` or `subscribe`.
    request: &'static str,
    table: Option<u16>,
}

struct Read {
    times: TimeRange,
    /// The ids of the symbols; `None` for all that the reader may see.
    symbols: Option<BTreeSet<u32>>,
}

impl Reads {
    fn add(&mut self, reader: Reader, new: Read) {
        let all = self.0.entry(reader).or_default();
        let same = all.iter().position(|read| read.times == new.times);
        let last = (all.len() >= RANGES_MAX).then(|| all.len() - 1);
        let Some(place) = same.or(last) else { return all.push(new) };
        let Read { times, symbols } = &mut all[place];
        times.from_ns = times.from_ns.min(new.times.from_ns);
        times.to_ns = times.to_ns.max(new.times.to_ns);
        match (symbols, new.symbols) {
            (Some(symbols), Some(new)) => symbols.extend(new),
            (symbols, _) => *symbols = None,
        }
    }

    /// The fields of the lines.
    pub(super) fn lines(self, state: &State) -> impl Iterator<Item = Value> {
        self.0.into_iter().flat_map(move |(Reader { identity, machine, request, table }, all)| {
            all.into_iter().map(move |Read { times, symbols }| {
                let names = symbols.iter().flatten().filter_map(|id| state.symbol_name(*id));
                json!({
                    "identity": identity, "machine": machine, "request": request, "table": table,
                    "all_symbols": symbols.is_none(), "symbols": BTreeSet::from_iter(names),
                    "range": times,
                })
            })
        })
    }
}

impl Caller {
    fn as_reader(&self, request: &'static str, table: Option<u16>) -> Reader {
        Reader { identity: self.name().into(), machine: self.machine(), request, table }
    }

    /// Notes that it reads the ticks of one symbol.
    pub fn note_scan(&self, table: u16, symbol: &str, times: TimeRange) {
        if let Some(id) = self.state().and_then(|state| state.symbol_id(symbol)) {
            let read = Read { times, symbols: Some([id].into()) };
            self.access.audit.reads.locked().add(self.as_reader("scan", Some(table)), read);
        }
    }

    /// Notes a request that returns ticks in bulk. Counts, bars and last ticks are not noted.
    pub(in crate::access) fn note_read(&self, request: &Request) {
        let reader = |request, table| self.as_reader(request, table);
        let add = |reader, read| self.access.audit.reads.locked().add(reader, read);
        match request {
            Request::Read(ReadRequest::Step(step))
            | Request::ReadAt(_, ReadRequest::Step(step))
                if matches!(
                    step.question.wanted,
                    Wanted::Ticks(_) | Wanted::Chunks(_) | Wanted::Book(_) | Wanted::Tail(_)
                ) =>
            {
                let named = step.parts.iter().map(|part| part.symbols.as_deref());
                let named = named.collect::<Option<Vec<_>>>();
                let symbols = named.map(|all| all.into_iter().flatten().copied().collect());
                add(
                    reader("scan", step.question.table),
                    Read { times: step.question.times, symbols },
                );
            }
            Request::Read(ReadRequest::Subscribe(lane)) => {
                let interest = &lane.terms.interest;
                let named = lane.terms.cursors.iter().flat_map(|cursor| &cursor.symbols);
                let symbols = interest.symbols_from.is_none().then(|| named.copied().collect());
                let times = TimeRange { from_ns: interest.from_ns, ..TimeRange::ALL };
                add(reader("subscribe", Some(interest.table)), Read { times, symbols });
            }
            Request::Query(Query {
                ask: QueryKind::Series { table, symbol, range, of }, ..
            }) => {
                let times = match of {
                    SeriesQuery::Range { .. } => *range,
                    SeriesQuery::Since { .. } => TimeRange::ALL,
                    _ => return,
                };
                self.note_scan(*table, symbol, times);
            }
            _ => {}
        }
    }
}
