//! Counts the rows of a feed that retention drops at once, although they are acknowledged.

use core::time::Duration;

use crate::pump::Target;
use futures_util::future::join_all;
use zepto_client::Client;
use zepto_client::message::Retention;
use zepto_client::real::Real;
use zepto_cluster::topology::Member;
use zepto_core::env::Env as _;
use zepto_feed::Row;

/// Timeout for asking a node for its retention limits. The feed proceeds without an answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// Least bytes of a stored tick.
pub(crate) const TICK_BYTES_MIN: u64 = 32;

/// A limit, and the node that has it.
pub type Limit = Option<(u64, String)>;

/// The retention limits of each node. A node that is too old or does not answer counts as
/// unlimited.
pub(crate) async fn limits_of(client: &Client) -> Vec<(Retention, Member)> {
    let view = client.view();
    let members = view.placement().members.iter().filter(|member| member.can_hold());
    let answers = members.map(|member| async {
        let told = client.retention_at(&member.address, ANSWER_WITHIN).await;
        (told.unwrap_or_default(), member.clone())
    });
    join_all(answers).await
}

/// Compares the rows of one feed with the lowest limits of the nodes.
pub struct Watch {
    clock: Real,
    /// The lowest limit of the age of a tick.
    pub age_ns: Limit,
    /// The lowest limit of the ticks of a symbol.
    pub ticks_per_symbol: Limit,
    /// The bytes that all nodes together keep of one copy, if each has a limit.
    pub bytes: Option<u64>,
    /// Rows at the beginning that are not sent.
    unsent: u64,
    /// Rows that are older than the limit.
    pub too_old: u64,
    /// Rows that were seen to be gone after the feed.
    pub gone: u64,
    /// By index of the feed's names.
    rows: Vec<u64>,
}

impl Watch {
    /// Asks the nodes for their limits.
    pub async fn begin(client: &Client, target: &Target) -> Self {
        let view = client.view();
        let nodes = limits_of(client).await;
        let lowest = |of: fn(&Retention) -> Option<u64>| {
            nodes.iter().filter_map(|(limits, node)| Some((of(limits)?, node.name.clone()))).min()
        };
        let add = |sum: u64, (limits, _): &(Retention, Member)| sum.checked_add(limits.bytes_max?);
        let copies = u64::from(view.placement().copies).min(nodes.len() as u64);
        Self {
            clock: Real::new(),
            age_ns: lowest(|limits| limits.age_max_ns),
            ticks_per_symbol: lowest(|limits| limits.rows_per_series_max),
            bytes: nodes.iter().try_fold(0, add).and_then(|sum| sum.checked_div(copies)),
            unsent: target.from.map_or(target.skip_rows, |from| from.rows),
            too_old: 0,
            gone: 0,
            rows: Vec::new(),
        }
    }

    /// Counts the next rows. Returns whether they include the feed's first row beyond the age
    /// limit.
    pub fn note(&mut self, rows: &[Row]) -> bool {
        if self.age_ns.is_none() && self.ticks_per_symbol.is_none() && self.bytes.is_none() {
            return false;
        }
        let unsent = self.unsent.min(rows.len() as u64);
        self.unsent -= unsent;
        let oldest_ns =
            self.age_ns.as_ref().map(|(age, _)| self.clock.wall_ns().saturating_sub(*age));
        let before = self.too_old;
        for row in &rows[unsent as usize..] {
            let symbol = row.symbol as usize;
            if oldest_ns.is_some_and(|oldest_ns| row.event_time_ns < oldest_ns) {
                self.too_old += 1;
                continue;
            }
            if self.rows.len() <= symbol {
                self.rows.resize(symbol + 1, 0);
            }
            self.rows[symbol] += 1;
        }
        before == 0 && self.too_old > 0
    }

    /// Rows that later rows of their symbols push out.
    pub fn too_many(&self) -> u64 {
        let Some((most, _)) = self.ticks_per_symbol else { return 0 };
        self.rows.iter().map(|rows| rows.saturating_sub(most)).sum()
    }

    /// A lower bound on the rows that the byte limits drop, excluding rows already counted as too
    /// old or too many.
    pub fn too_large(&self) -> u64 {
        let rows = self.rows.iter().sum::<u64>() - self.too_many();
        // Retention drops the oldest event times first, so even a small file of an old day may be
        // dropped.
        let gone = self.gone.saturating_sub(self.too_old + self.too_many());
        self.bytes.map_or(0, |bytes| rows.saturating_sub(bytes / TICK_BYTES_MIN).max(gone))
    }
}
