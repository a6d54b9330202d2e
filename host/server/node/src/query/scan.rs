//! The owner's part of a scan: the ends for its cut, and its pages.

use super::images::Read;
use super::owner::{Owner, until};
use crate::service::refusal::{refused, unread};
use crate::service::symbols;
use crate::shards::confirmed_ends;
use tokio::time::Instant;
use zepto_cluster::view::{View, shard_of};
use zepto_core::limits::SCAN_SYMBOLS_MAX;
use zepto_core::partitions::Partitions;
use zepto_core::{NodeId, Refusal};
use zepto_protocol::message::{ReadAnswer, Response, Restriction};
use zepto_rpc::HandlerError;
use zepto_shard::cut;
use zepto_store::reading::{Page, Step, Visible, Wanted};

impl Owner {
    /// The ends of the partitions that this node owns among those that are asked for.
    pub async fn ends(&self, partitions: &Partitions) -> Result<ReadAnswer, HandlerError> {
        let view = self.state.view();
        let ends = confirmed_ends(&self.shards, &view, self.me, partitions).await?;
        Ok(ReadAnswer::Ends {
            index: view.index(),
            ends: cut::with_base_epochs(&view, &ends),
            lost: Partitions::default(),
        })
    }

    /// The encoded page of a scan, with the names of its symbols.
    pub fn page(
        &self,
        own: &Restriction,
        step: &Step,
        deadline: Instant,
    ) -> Result<Vec<u8>, HandlerError> {
        let view = self.state.view();
        let symbols = step.parts.iter().map(|part| part.symbols.as_ref().map_or(1, Vec::len));
        if step.parts.len().max(symbols.sum()) > SCAN_SYMBOLS_MAX {
            let text = format!("a step of a scan names at most {SCAN_SYMBOLS_MAX} symbols");
            return Err(refused(Refusal::LimitReached, &text));
        }
        let visible = |(table, symbol)| symbols::is_within(&self.state, own, table, symbol);
        let page =
            self.reading(&view, self.me, &visible, deadline, |read| match step.question.wanted {
                Wanted::Book(asked) => self.images.page(&view, step, asked, read, deadline),
                _ => read(step),
            });
        let mut page = page.map_err(unread)?;
        if let Ok(page) = &mut page {
            self.name(page);
        }
        let response = Response::Read(ReadAnswer::Step(page.map(Box::new)));
        let encoded = response.encode();
        if let Response::Read(ReadAnswer::Step(Ok(page))) = response {
            page.block.recycle();
        }
        Ok(encoded)
    }

    /// Gives `work` a function that answers steps from this node's copies, as long as `owner` owns
    /// their partitions. It gives up cold ticks at a deadline.
    pub(super) fn reading<T>(
        &self,
        view: &View,
        owner: NodeId,
        visible: Visible<'_>,
        deadline: Instant,
        work: impl FnOnce(Read<'_>) -> T,
    ) -> T {
        let readers = Vec::from_iter(self.shards.iter().map(|port| until(port.reader(), deadline)));
        let reader_of = |id| &readers[usize::from(shard_of(id, readers.len() as u16))];
        work(&|step| cut::read(view, owner, step, visible, reader_of))
    }

    /// Fills in the symbol names of a page, except those that this node has not applied yet.
    fn name(&self, Page { block, summaries, .. }: &mut Page) {
        let of_block = block.series.iter_mut().map(|series| (series.symbol, &mut series.name));
        let of_summaries = summaries.iter_mut().map(|(_, symbol, name, _)| (*symbol, name));
        self.state.with_topology(|topology| {
            for (symbol, name) in of_block.chain(of_summaries) {
                name.push_str(topology.symbols.name(symbol).unwrap_or_default());
            }
        });
    }
}
