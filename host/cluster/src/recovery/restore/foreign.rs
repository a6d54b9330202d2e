//! Chooses the files of another cluster with which a new cluster begins.

use super::choice::{Chosen, Take};
use super::{Inputs, RestorePolicy};
use crate::recovery::files::Saved;
use std::collections::BTreeMap;
use zepto_abi::PartitionId;

/// What belongs together: the folders of one snapshot, or the files of one stop of all nodes.
type Group<'a> = (u128, Result<u64, &'a str>);

fn group(saved: &Saved) -> Group<'_> {
    let generation = saved.writer.map(|writer| writer.generation);
    (saved.offer.cluster, generation.ok_or(saved.offer.snapshot.as_str()))
}

/// Chooses the newest snapshot with ticks of which all partitions are there.
pub(super) fn choose<'a>(input: &Inputs<'a>, chosen: &mut Chosen<'a>) {
    if input.which != RestorePolicy::Latest {
        return;
    }
    let mut groups: BTreeMap<Group<'_>, Vec<&Saved>> = BTreeMap::new();
    for saved in input.all_saved().filter(|saved| saved.offer.cluster != input.placement.cluster) {
        groups.entry(group(saved)).or_default().push(saved);
    }
    let mut groups: Vec<Vec<&Saved>> = groups.into_values().collect();
    groups.retain(|files| files.iter().any(|saved| saved.ticks > 0));
    groups.sort_by_key(|files| files.iter().map(|saved| saved.offer.cut_ms).max());
    for files in groups.iter().rev() {
        let mut all = Chosen::default();
        if (0..files[0].offer.of).all(|number| take(input, files, PartitionId(number), &mut all)) {
            *chosen = all;
            return;
        }
    }
}

/// Chooses other copies for the partitions that could not be sent. Returns what parts wait for.
pub(super) fn replace_failed<'a>(input: &Inputs<'a>, chosen: &mut Chosen<'a>) -> Option<String> {
    let auto_restores = &input.placement.auto_restores;
    let is_open = |partition: &PartitionId| {
        let mut others = auto_restores.parts.iter().filter(|part| !part.has_failed());
        !auto_restores.has_begun(*partition)
            && !others.any(|part| part.source.partitions.contains(*partition))
    };
    let failed = auto_restores.parts.iter().filter(|part| part.has_failed());
    let open: BTreeMap<PartitionId, &Saved> = failed
        .filter_map(|part| Some((part, input.saved(&part.source)?)))
        .flat_map(|(part, saved)| part.source.partitions.iter().map(move |one| (one, saved)))
        .filter(|(partition, _)| is_open(partition))
        .collect();
    for (partition, damaged) in open {
        let files: Vec<&Saved> =
            input.all_saved().filter(|one| group(one) == group(damaged)).collect();
        take(input, &files, partition, chosen);
    }
    auto_restores.parts.iter().find_map(|part| input.obstacle(part))
}

/// Takes a partition from the file that has most of it. Returns false if none has it.
fn take<'a>(
    input: &Inputs<'a>,
    files: &[&'a Saved],
    partition: PartitionId,
    chosen: &mut Chosen<'a>,
) -> bool {
    let fits = |saved: &&Saved| {
        saved.offer.partitions.contains(partition)
            && saved.absence.is_none()
            && !input.has_failed(saved, partition)
    };
    let rank = |saved: &&Saved| (saved.end(partition), chosen.preference(saved));
    let Some(saved) = files.iter().copied().filter(fits).max_by_key(rank) else { return false };
    chosen.is_foreign = true;
    chosen.add(partition, &Take { saved, is_whole: saved.is_stop(), is_newest: true });
    true
}
