//! Brings the losses that a snapshot carries to the cluster that gets its ticks.

use super::{INTERN_WITHIN, Restore, RestoreError};
use zepto_client::Client;
use zepto_client::admin::Operation;
use zepto_cluster::recovery::losses::InheritedLoss;
use zepto_core::PartitionId;
use zepto_core::symbols::for_cluster;
use zepto_snapshot::read::Selection;
use zepto_snapshot::totals::{self, Total};

impl Restore {
    /// Has the cluster record what the selected ticks may lack. Call it before they are sent, so
    /// that no read takes them for whole.
    ///
    /// # Errors
    /// A file cannot be read, or no member answers.
    pub async fn keep_losses(&self, client: &Client) -> Result<(), RestoreError> {
        if self.losses.is_empty() {
            return Ok(());
        }
        let Selection { table, symbols, range } = &self.selection;
        let mut all = totals::of(&self.sources)?;
        all.retain(|total| {
            table.is_none_or(|table| table == total.table)
                && (symbols.is_empty() || symbols.contains(&total.symbol))
        });
        for loss in &self.losses {
            let times = loss.from_ns.max(range.from_ns)..loss.to_ns.min(range.to_ns);
            let is_hit = |total: &&Total| loss.partitions.contains(PartitionId(total.partition));
            let hit = Vec::from_iter(all.iter().filter(is_hit));
            if times.is_empty() || hit.is_empty() {
                continue;
            }
            // Here, the symbols may have other ids, and so other partitions.
            let names = Vec::from_iter(hit.iter().map(|total| total.symbol.clone()));
            let ids = client.intern(&names, INTERN_WITHIN).await.map_err(RestoreError::Symbols)?;
            let view = client.view();
            let here = |(total, id): (&&Total, u32)| view.partition(total.table, for_cluster(id));
            let partitions = hit.iter().zip(ids).map(here).collect();
            let loss = InheritedLoss { snapshot: self.name.clone(), partitions, times };
            let noted = client.operate(Operation::NoteLoss(loss), INTERN_WITHIN).await;
            noted.map_err(RestoreError::Losses)?;
        }
        Ok(())
    }
}
