//! Decides which member is replaced because of broken links.
//!
//! Either end may be the cause of a broken link, so the member with the fewest working links goes.
//! Nobody goes unless two others work with each other: if all are cut off, no replacement helps.

use super::{LinkWatch, Links, Probe};
use crate::departure::has_only_copy;
use crate::topology::{Member, Placement};
use std::collections::{BTreeMap, BTreeSet};
use zepto_abi::NodeId;

/// The voters of the control log.
#[derive(Clone, Debug, Default)]
pub struct Quorum {
    /// How many there are.
    pub voters: usize,
    /// The members among them.
    pub members: BTreeSet<NodeId>,
}

impl LinkWatch {
    /// The member that the leader declares dead, which may be the leader itself. It is none that
    /// has the last copy of a partition, or that a majority of the voters needs.
    pub fn cut_off<'a>(&self, placement: &'a Placement, quorum: &Quorum) -> Option<&'a Member> {
        if self.grace > 0 {
            return None;
        }
        let own = self.links();
        let fresh = self.links.iter().filter(|(_, link)| link.has_fresh_answer());
        let others = fresh.filter_map(|(node, link)| match &link.probe {
            Some(Probe::Answered(links)) => Some((*node, links)),
            _ => None,
        });
        let told: BTreeMap<NodeId, &Links> = others.chain([(self.me, &own)]).collect();
        let is_heard = |node: NodeId| node == self.me || self.links.contains_key(&node);
        let members = placement.members.iter().filter(|it| it.is_active() && is_heard(it.id));
        let members = Vec::from_iter(members);

        // How many broken links lead to each member that is an end of one.
        let mut ends = BTreeMap::<NodeId, usize>::new();
        for (from, links) in &told {
            for link in &links.broken {
                if members.iter().any(|it| (it.id, it.incarnation) == (link.to, link.incarnation)) {
                    ends.entry(*from).or_default();
                    *ends.entry(link.to).or_default() += 1;
                }
            }
        }
        let works = |from, to| told.get(&from).is_some_and(|links| links.working.contains(&to));
        let working = |node| {
            let both = members.iter().map(|it| [works(node, it.id), works(it.id, node)]);
            both.flatten().filter(|works| *works).count()
        };
        let suspects = members.iter().filter(|member| ends.contains_key(&member.id));
        let worst = *suspects.min_by_key(|member| {
            (working(member.id), usize::MAX - ends[&member.id], member.id == self.me, member.id)
        })?;

        let stays = |node| node != worst.id && members.iter().any(|member| member.id == node);
        let has_partner = |one: &&Member| {
            members.iter().any(|it| stays(it.id) && works(one.id, it.id) && works(it.id, one.id))
        };
        let others_work = members.iter().filter(|it| stays(it.id)).any(has_partner);
        let voters_left = quorum.members.iter().filter(|node| stays(**node)).count();
        let may_go = 2 * voters_left > quorum.voters && !has_only_copy(placement, worst.id, stays);
        (others_work && may_go).then_some(worst)
    }
}
