//! Queries, the parts that each owner answers, and the answers.

use core::fmt;
use serde::{Deserialize, Serialize};
use zepto_core::Epoch;
use zepto_core::counting::Counting;
use zepto_store::query::{Aggregate, Bar, Filter, KindSet, Position, Summary, TimeRange};

/// A query over the whole cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    /// What is asked.
    pub ask: QueryKind,
    /// If owners fail, answer without their parts rather than with an error.
    pub partial: bool,
    /// Answer also if ticks of the answer may be lost.
    pub allows_gaps: bool,
}

/// What a query asks for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueryKind {
    /// A summary of every symbol.
    Summary,
    /// One symbol.
    Series {
        /// Table of the symbol.
        table: u16,
        /// Name of the symbol.
        symbol: String,
        /// Range of event times.
        range: TimeRange,
        /// What to return.
        of: SeriesQuery,
    },
}

/// What to return of one series.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SeriesQuery {
    /// Counts by kind, the time span, and the aggregate of the trades.
    Summary,
    /// The aggregate of some kinds, such as the VWAP.
    Aggregate(KindSet),
    /// The last tick of some kinds.
    Last(KindSet),
    /// Bars of some kinds.
    Bars {
        /// Length of a bar in nanoseconds, not zero.
        interval_ns: u64,
        /// The kinds.
        kinds: KindSet,
        /// Most bars to return.
        limit: u32,
    },
    /// The ticks in order, page by page.
    Range {
        /// Continue after this position.
        after: Option<Position>,
        /// Most ticks to return.
        limit: u32,
    },
    /// The ticks in the order of arrival. The time range is ignored.
    Since {
        /// The partition's base epoch in the last answer, or `None` at first. If the partition has
        /// started empty again since then, all its ticks are new.
        life: Option<Epoch>,
        /// Ticks from this sequence of the partition on. A number above all of them returns no
        /// tick.
        from: u64,
        /// Most ticks to return.
        limit: u32,
    },
    /// As [`Self::Last`], but the owner does not ask its replicas whether it still is the owner.
    UnconfirmedLast(KindSet),
    /// As one of the first four, for one venue or with another rule for trades.
    Counted {
        /// What to return.
        figure: Figure,
        /// The kinds. A summary has all.
        kinds: KindSet,
        /// The venue and the rule.
        counting: Counting,
    },
}

/// What an owner makes of the ticks that count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Figure {
    /// As [`SeriesQuery::Summary`].
    Summary,
    /// As [`SeriesQuery::Aggregate`].
    Aggregate,
    /// As [`SeriesQuery::Last`].
    Last,
    /// As [`SeriesQuery::Bars`].
    Bars {
        /// Length of a bar in nanoseconds, not zero.
        interval_ns: u64,
        /// Most bars to return.
        limit: u32,
    },
}

impl SeriesQuery {
    /// The query for a figure, in its simplest form.
    pub fn of(figure: Figure, Filter { kinds, counting }: Filter) -> Self {
        match figure {
            _ if counting != Counting::default() => Self::Counted { figure, kinds, counting },
            Figure::Summary => Self::Summary,
            Figure::Aggregate => Self::Aggregate(kinds),
            Figure::Last => Self::Last(kinds),
            Figure::Bars { interval_ns, limit } => Self::Bars { interval_ns, kinds, limit },
        }
    }
}

/// One owner's part of a query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SubQuery {
    /// Summaries of every series that the owner owns.
    Summary {
        /// Digest of the owned partitions and their epochs; must be the same in both nodes' views.
        ownership: u64,
        /// For a partial answer, the log may confirm the owner in place of a silent replica.
        is_partial: bool,
    },
    /// One series.
    Series {
        /// Table of the symbol.
        table: u16,
        /// Id of the symbol.
        symbol: u32,
        /// Epoch of the partition; must be the same in both nodes' views.
        epoch: Epoch,
        /// Range of event times.
        range: TimeRange,
        /// What to return.
        of: SeriesQuery,
    },
}

/// One owner's part of an answer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum PartialResult {
    /// To [`SubQuery::Summary`]: (table, symbol, summary).
    Summaries(#[serde(with = "zepto_core::packed")] Vec<(u16, u32, Summary)>),
    /// To [`SeriesQuery::Summary`].
    Summary(Summary),
    /// To [`SeriesQuery::Aggregate`].
    Aggregate(Aggregate),
    /// To [`SeriesQuery::Last`]: a tick as eight words.
    Last(Option<[u64; 8]>),
    /// To [`SeriesQuery::Bars`].
    Bars {
        /// The bars that have ticks, in order.
        #[serde(with = "zepto_core::packed")]
        bars: Vec<Bar>,
        /// Start of the next bar, if the limit was reached.
        next_ns: Option<u64>,
    },
    /// To [`SeriesQuery::Range`]: ticks as eight words.
    Range {
        /// The ticks, in order.
        ticks: Vec<[u64; 8]>,
        /// Where to continue, if the limit was reached.
        next: Option<Position>,
    },
    /// To [`SeriesQuery::Since`]: ticks as eight words.
    Since {
        /// The ticks, in the order of arrival.
        ticks: Vec<[u64; 8]>,
        /// The partition's base epoch: the one at which it last started empty. Sequences count
        /// from there, so the next question passes it back.
        life: Epoch,
        /// The sequence from which the next ticks are new.
        next: u64,
    },
}

impl PartialResult {
    /// The ticks in the answer.
    pub fn ticks_mut(&mut self) -> &mut [[u64; 8]] {
        match self {
            Self::Last(tick) => tick.as_mut_slice(),
            Self::Range { ticks, .. } | Self::Since { ticks, .. } => ticks,
            Self::Summaries(_) | Self::Summary(_) | Self::Aggregate(_) | Self::Bars { .. } => {
                &mut []
            }
        }
    }
}

/// The answer of the cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Answer {
    /// The result. Summaries have names of symbols.
    pub body: AnswerBody,
    /// Owners whose parts are missing; empty unless the query allows a partial answer.
    pub missing: Vec<Missing>,
}

/// The result of a query.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum AnswerBody {
    /// To [`QueryKind::Summary`]: (table, name, summary), sorted.
    Summaries(#[serde(with = "zepto_core::packed")] Vec<(u16, String, Summary)>),
    /// To [`QueryKind::Series`]; `None` if the owner's part is missing.
    Series(Option<PartialResult>),
}

/// An owner whose part is missing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Missing {
    /// Text id of the owner, or [`Missing::NOBODY`].
    pub node: String,
    /// What happened.
    pub why: String,
}

impl Missing {
    /// Takes the place of the text id where partitions have no owner.
    pub const NOBODY: &str = "nobody";
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.node.as_str() {
            Self::NOBODY => f.write_str(&self.why),
            node => write!(f, "node {node:?}: {}", self.why),
        }
    }
}

/// The partition of an owner's part of a query; `None` for a summary.
pub fn partition_of(query: &SubQuery, bits: u8) -> Option<zepto_core::PartitionId> {
    match query {
        SubQuery::Summary { .. } => None,
        SubQuery::Series { table, symbol, .. } => {
            Some(zepto_core::hash::partition_of(*table, *symbol, bits))
        }
    }
}
