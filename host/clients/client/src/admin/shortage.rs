//! Whether ticks fit the nodes: beforehand, and after ticks were refused.

use super::MemberJournal;
use crate::message::Status;
use crate::{Client, ClientError};
use core::time::Duration;
use futures_util::future::join_all;
use zepto_cluster::forecast::Forecast;
use zepto_cluster::room::{Memory, Sizes};
use zepto_cluster::topology::{Member, Placement};
use zepto_core::reserve::ceiling;
use zepto_core::{NodeId, text};

/// What helps if ticks do not fit.
pub(super) const ADVICE: &str = "raise --memory, add a node, or set [retention]; or keep old \
    ticks on disk with `zepto-host history on`";
pub(super) const HISTORY_ADVICE: &str =
    "eviction has not freed enough; raise --memory, or add a node";
pub(super) const DISK_ADVICE: &str =
    "free disk space, add a node, or see `zepto-host history keep`";
/// Delay that lets owners notify a full replica of the ticks that they refused on its behalf.
const TOLD_WITHIN: Duration = Duration::from_millis(100);

/// Why the ticks do not fit, or only with full nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortage {
    /// Some copies have room on no node.
    pub is_final: bool,
    /// The reason, and what helps.
    pub text: String,
}

impl Shortage {
    /// The shortage at the end of a forecast in which these members leave, if there is one.
    pub(super) fn of(forecast: &Forecast, leaving: &[NodeId], sizes: &Sizes) -> Option<Self> {
        let Forecast { before, after } = forecast;
        let needs = sizes.overfull(forecast).into_iter().filter_map(|(node, bytes)| {
            let name = &before.member(node)?.name;
            let memory = sizes.members.get(&node)?;
            let limit = match sizes.are_on_disk {
                true => sizes.room_of(memory),
                false => ceiling(memory.limit, memory.kept).unwrap_or(memory.limit),
            };
            Some(format!("{name} would need {} and has {}", text::bytes(bytes), text::bytes(limit)))
        });
        let needs = needs.collect::<Vec<_>>().join(", ");
        if needs.is_empty() {
            return None;
        }
        let missing = sizes.missing(before, leaving, after.copies);
        let (room, advice) =
            if sizes.are_on_disk { ("disk", DISK_ADVICE) } else { ("memory", ADVICE) };
        let text = match missing {
            0 if sizes.are_on_disk => format!(
                "some nodes have no room on their disk for their share, so others take more: {needs}"
            ),
            0 => format!(
                "the ticks fit only with nodes whose {room} is full, which then refuse new ticks: \
                 {needs}; lower their weights, {advice}"
            ),
            _ => format!(
                "the ticks do not fit the {room} of the nodes, by {}: {needs}; {advice}",
                text::bytes(missing)
            ),
        };
        Some(Self { is_final: missing > 0, text })
    }
}

impl Client {
    /// Whether memory would be short once these members have left, or once the partitions have this
    /// many copies. A change that the cluster would refuse has no shortage.
    pub async fn shortage(
        &self,
        leaving: &[String],
        copies: Option<u8>,
    ) -> Result<Option<Shortage>, ClientError> {
        let (_, placement) = self.balancing().await?;
        let id = |name: &String| placement.member_named(name).map(|member| member.id);
        let leaving: Vec<NodeId> = leaving.iter().filter_map(id).collect();
        let staying = placement.members.iter().filter(|m| m.can_hold() && !leaving.contains(&m.id));
        let forecast = match copies {
            Some(copies) if copies > placement.copies => Forecast::with_copies(placement, copies),
            None if !leaving.is_empty() && staying.count() >= usize::from(placement.copies) => {
                Forecast::without(placement, &leaving)
            }
            _ => None,
        };
        let Some(forecast) = forecast else { return Ok(None) };
        Ok(Shortage::of(&forecast, &leaving, &self.sizes(&forecast.before).await))
    }

    /// The memory and partition sizes of the members that answer.
    pub(super) async fn sizes(&self, placement: &Placement) -> Sizes {
        let ask = async |Member { id, address, .. }: &Member| {
            // Measure for 1 ms: with a window of zero, the answer may be several seconds old.
            let load = self.at(address).load(1, 0).await.ok()?;
            let retention = self.retention_at(address, self.timeout).await;
            let kept = retention.ok().and_then(|retention| retention.bytes_max);
            let used = load.used_bytes;
            let limit = load.capacity_bytes;
            Some((*id, Memory { used, limit, kept }, load.partitions))
        };
        let members = placement.members.iter().filter(|member| member.takes_part());
        let mut sizes =
            Sizes { are_on_disk: self.has_history().await.unwrap_or(false), ..Sizes::default() };
        for (node, memory, partitions) in join_all(members.map(ask)).await.into_iter().flatten() {
            sizes.members.insert(node, memory);
            sizes.partitions.extend(partitions.iter().map(|load| (load.partition, load.bytes)));
        }
        sizes
    }

    /// Says which disk or memory is full and what helps, after ticks were refused as overloaded.
    pub async fn explain_overload(&self) -> String {
        let disks = self.full_disks().await;
        if disks.is_empty() { self.full_memory().await } else { disks.join("; ") }
    }

    /// Says which disks take no ticks, and what helps. Members that do not answer are left out.
    pub async fn full_disks(&self) -> Vec<String> {
        let journals = self.journals().await.unwrap_or_default();
        journals.iter().filter_map(MemberJournal::problem).collect()
    }

    /// Says which memory is full and what helps. [`Client::explain_overload`] also knows disks.
    pub async fn full_memory(&self) -> String {
        tokio::time::sleep(TOLD_WITHIN).await;
        let view = self.view();
        let members = view.placement().members.iter().filter(|member| member.takes_part());
        let answers = members.map(|member| self.status_at(&member.address, self.timeout));
        let mut full: Vec<Status> = join_all(answers).await.into_iter().flatten().collect();
        full.retain(|status| status.store.refused_full > 0);
        // Prefer nodes that are at least 90% full. The rest may have refused ticks earlier, or
        // because one shard was full, or for lack of room for a copy. With history, it was rather
        // their disk, which has room again.
        let has_history = self.has_history().await.unwrap_or(false);
        let is_nearly_used =
            |status: &Status| status.store.bytes >= status.store_limit_bytes / 10 * 9;
        if has_history || full.iter().any(is_nearly_used) {
            full.retain(is_nearly_used);
        }
        let names = full.iter().map(|status| {
            let [used, limit] = [status.store.bytes, status.store_limit_bytes].map(text::bytes);
            format!("node {} ({used} of {limit})", status.name)
        });
        let names = names.collect::<Vec<_>>().join(" and ");
        if names.is_empty() {
            return "the disk or the memory of a node was full, and that node has room again or \
                    does not answer; see `zepto-host status`, and repeat the command"
                .into();
        }
        let advice = if has_history { HISTORY_ADVICE } else { ADVICE };
        format!("the memory of {names} is full; {advice}")
    }
}
