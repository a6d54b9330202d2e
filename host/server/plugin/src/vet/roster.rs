//! The nodes that discovery has found: the last good answer, and the guard against a bad one.
//!
//! An answer that would remove more than 30 % of the known nodes is held until an operator confirms
//! it, or until an answer after the hold removes no other nodes than the held one. An answer that
//! would leave only this node always needs an operator. This node itself is never removed.
//!
//! Only removals count that the cluster cannot explain: an answer may shrink to as many nodes as
//! are active.

use super::nodes::{Answer, Discovered};
use std::collections::{BTreeMap, BTreeSet};
use zepto_core::limits::{PLUGIN_HOLD_MS, PLUGIN_REMOVE_PERCENT_MAX};
use zepto_core::time::Nanos;
use zepto_message::Mode;

/// Nodes by their ids.
type Entries = BTreeMap<String, Discovered>;

/// The changes by an answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Change {
    /// Ids of new nodes.
    pub added: Vec<String>,
    /// Ids of removed nodes.
    pub removed: Vec<String>,
    /// Ids of nodes whose address, incarnation or description has changed.
    pub changed: Vec<String>,
}

/// The result of an offered answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Offer {
    /// It is in use.
    Applied(Change),
    /// It is held, since it would remove too many nodes.
    Held(Held),
    /// It is a change, but there has been no full answer.
    NoBase,
}

/// A held answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Held {
    /// The number of nodes that it would remove, and the number of known nodes.
    pub removes: (usize, usize),
    /// When the first such answer came.
    pub since: Nanos,
    /// Whether only an operator can apply it.
    pub wants_operator: bool,
}

/// The nodes that one discovery plugin has found.
#[derive(Clone, Debug)]
pub struct Roster {
    own: String,
    /// The address at which other nodes reach this one.
    address: String,
    nodes: Entries,
    held: Option<(Held, Entries)>,
    answered: Option<Nanos>,
    /// Whether the instance in service has given a full answer.
    has_base: bool,
    /// How many other members are active; `None` until this node is a member.
    active: Option<usize>,
}

impl Roster {
    /// A roster that knows only this node.
    pub fn new(own: &str) -> Self {
        Self {
            own: own.to_owned(),
            address: String::new(),
            nodes: BTreeMap::new(),
            held: None,
            answered: None,
            has_base: false,
            active: None,
        }
    }

    /// Recognises this node by its address, too: discovery may list it under another id.
    #[must_use]
    pub fn at(self, address: &str) -> Self {
        Self { address: address.to_owned(), ..self }
    }

    /// Prepares for another instance: its first answer must be a full one, and the answer that is
    /// held for the previous instance is dropped.
    pub fn begin(&mut self) {
        self.held = None;
        self.has_base = false;
    }

    /// The known nodes, without this node.
    pub fn others(&self) -> impl Iterator<Item = &Discovered> {
        self.others_in(&self.nodes)
    }

    /// The known nodes, with this node if it was listed, and those that a held answer adds: to try
    /// an address does no harm, and all nodes may have moved.
    pub fn all(&self) -> impl Iterator<Item = &Discovered> {
        let held = self.held.iter().flat_map(|(_, next)| next.values());
        self.nodes.values().chain(held.filter(|node| !self.nodes.contains_key(&node.id)))
    }

    fn others_in<'a>(&self, nodes: &'a Entries) -> impl Iterator<Item = &'a Discovered> + use<'a> {
        let own = self.own_in(nodes).map(|own| &own.id);
        nodes.values().filter(move |node| Some(&node.id) != own)
    }

    /// The entry of this node. Its address says more than its id.
    fn own_in<'a>(&self, nodes: &'a Entries) -> Option<&'a Discovered> {
        let is_here = |node: &&Discovered| node.address() == self.address;
        let named = nodes.get(&self.own);
        named.filter(is_here).or_else(|| nodes.values().find(is_here)).or(named)
    }

    /// When the answer in use came.
    pub fn answered(&self) -> Option<Nanos> {
        self.answered
    }

    /// The held answer, if there is one.
    pub fn held(&self) -> Option<&Held> {
        self.held.as_ref().map(|(held, _)| held)
    }

    /// Applies an answer, or holds it.
    pub fn offer(&mut self, answer: &Answer, now: Nanos) -> Offer {
        let Some(next) = self.next(answer) else { return Offer::NoBase };
        self.has_base = true;
        let known = self.others().count();
        let removed = |next: &Entries| -> BTreeSet<String> {
            let gone = self.others().filter(|node| !next.contains_key(&node.id));
            gone.map(|node| node.id.clone()).collect()
        };
        let removes = removed(&next);
        if self.is_harmless(removes.len()) {
            return Offer::Applied(self.apply(next, now));
        }
        let wants_operator = removes.len() == known && self.others_in(&next).next().is_none();
        // The hold began with the first answer that removes all these nodes.
        let before = self.held.as_ref();
        let before = before.filter(|(_, held)| removes.is_subset(&removed(held)));
        let since = before.map_or(now, |(held, _)| held.since);
        if !wants_operator && now.0 - since.0 >= PLUGIN_HOLD_MS * 1_000_000 {
            return Offer::Applied(self.apply(next, now));
        }
        let held = Held { removes: (removes.len(), known), since, wants_operator };
        self.held = Some((held.clone(), next));
        Offer::Held(held)
    }

    /// Whether the instance in service has given a full answer.
    pub fn has_base(&self) -> bool {
        self.has_base
    }

    /// Notes how many other members are active. Applies the held answer if that explains it.
    pub fn set_active(&mut self, active: usize, now: Nanos) -> Option<Change> {
        self.active = Some(active);
        let (removes, _) = self.held()?.removes;
        if self.is_harmless(removes) { self.confirm(now) } else { None }
    }

    /// Whether so many of the known nodes may go at once.
    fn is_harmless(&self, removes: usize) -> bool {
        let known = self.others().count();
        let explained = self.active.map_or(0, |active| known.saturating_sub(active));
        removes.saturating_sub(explained) * 100 <= known * PLUGIN_REMOVE_PERCENT_MAX
    }

    /// Applies the held answer, which an operator has confirmed.
    pub fn confirm(&mut self, now: Nanos) -> Option<Change> {
        let (_, next) = self.held.take()?;
        Some(self.apply(next, now))
    }

    /// The nodes after an answer; `None` for a change before any full answer.
    fn next(&self, answer: &Answer) -> Option<Entries> {
        let read = answer.read()?;
        let mut next = match read.mode {
            Mode::Full => BTreeMap::new(),
            Mode::Delta if !self.has_base => return None,
            // A change of the held answer, if there is one.
            Mode::Delta => self.held.as_ref().map_or(&self.nodes, |(_, next)| next).clone(),
        };
        for id in read.removed().flatten() {
            next.remove(id);
        }
        for node in read.nodes().flatten() {
            let known = self.nodes.get(node.id);
            // A known node does not return to an older incarnation.
            let kept =
                known.filter(|known| node.incarnation != 0 && node.incarnation < known.incarnation);
            let node = kept.cloned().unwrap_or_else(|| Discovered::from(node));
            next.insert(node.id.clone(), node);
        }
        Some(next)
    }

    fn apply(&mut self, mut next: Entries, now: Nanos) -> Change {
        if let Some(own) = self.own_in(&self.nodes).filter(|_| self.own_in(&next).is_none()) {
            next.entry(own.id.clone()).or_insert_with(|| own.clone());
        }
        let mut change = Change::default();
        for (id, node) in &next {
            match self.nodes.get(id) {
                None => change.added.push(id.clone()),
                Some(before) if before != node => change.changed.push(id.clone()),
                Some(_) => {}
            }
        }
        let gone = self.nodes.keys().filter(|id| !next.contains_key(*id));
        change.removed = gone.cloned().collect();
        self.nodes = next;
        self.held = None;
        self.answered = Some(now);
        change
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_message::{Node, write_nodes};

    const HOLD: u64 = PLUGIN_HOLD_MS * 1_000_000;

    struct Case {
        roster: Roster,
        revision: u64,
    }

    impl Case {
        /// The roster of node `a`, which knows these nodes.
        fn knowing(ids: &str) -> Self {
            let mut case = Self { roster: Roster::new("a"), revision: 0 };
            assert!(matches!(case.full(ids, 0), Offer::Applied(_)));
            case
        }

        fn answer(&mut self, mode: Mode, ids: &str, removed: &str, now: u64) -> Offer {
            self.revision += 1;
            let nodes: Vec<Node<'_>> = ids.split_whitespace().map(node).collect();
            let removed: Vec<&str> = removed.split_whitespace().collect();
            let bytes = write_nodes(self.revision, mode, &nodes, &removed);
            let answer = Answer::check(bytes, 1000, self.revision - 1).unwrap();
            self.roster.offer(&answer, Nanos(now))
        }

        fn full(&mut self, ids: &str, now: u64) -> Offer {
            self.answer(Mode::Full, ids, "", now)
        }

        fn known(&self) -> String {
            self.roster.nodes.keys().cloned().collect::<Vec<_>>().join(" ")
        }
    }

    /// A node from `id` or `id@incarnation`.
    fn node(id: &str) -> Node<'_> {
        let (id, incarnation) = id.split_once('@').unwrap_or((id, "0"));
        let incarnation = incarnation.parse().unwrap();
        Node { id, host: id, port: 9000, incarnation, ..Node::default() }
    }

    #[test]
    fn answer_adds_changes_and_removes_nodes() {
        let mut case = Case::knowing("a b c d e");
        let Offer::Applied(change) = case.full("a b c d@4 f", 1) else { panic!("held") };
        assert_eq!((change.added, change.removed), (vec!["f".to_owned()], vec!["e".to_owned()]));
        assert_eq!(change.changed, ["d"]);
        assert!(matches!(case.answer(Mode::Delta, "g", "f", 2), Offer::Applied(_)));
        assert_eq!(case.known(), "a b c d g");
    }

    #[test]
    fn change_needs_a_full_answer_first() {
        let mut case = Case { roster: Roster::new("a"), revision: 0 };
        assert_eq!(case.answer(Mode::Delta, "b", "", 0), Offer::NoBase);
    }

    #[test]
    fn this_node_is_never_removed() {
        let mut case = Case::knowing("a b c d e");
        assert!(matches!(case.full("b c d e", 1), Offer::Applied(_)));
        assert_eq!(case.known(), "a b c d e");
    }

    #[test]
    fn this_node_is_recognised_by_its_address() {
        let mut case = Case { roster: Roster::new("a").at("x:9000"), revision: 0 };
        case.full("a x y", 1);
        assert!(case.roster.others().map(|node| &node.id).eq(["a", "y"]));
        let Offer::Held(held) = case.full("x", 2) else { panic!("applied") };
        assert!(held.wants_operator, "only this node is left");
    }

    #[test]
    fn older_incarnation_is_ignored() {
        let mut case = Case::knowing("a b@5");
        case.full("a b@4", 1);
        assert_eq!(case.roster.nodes.get("b").unwrap().incarnation, 5);
        case.full("a b@6", 2);
        assert_eq!(case.roster.nodes.get("b").unwrap().incarnation, 6);
    }

    #[test]
    fn large_removal_is_held_until_repeated() {
        let mut case = Case::knowing("a b c d e f g h i j k");
        let ten = "a b c d e f g h";
        assert!(matches!(case.full(ten, 1), Offer::Applied(_)), "3 of 10 are 30 %");
        let mut case = Case::knowing("a b c d e f g h i j k");
        let Offer::Held(held) = case.full("a b c d e f g", 5) else { panic!("applied") };
        assert_eq!((held.removes, held.since, held.wants_operator), ((4, 10), Nanos(5), false));
        assert!(matches!(case.full("a b c d e f g", 5 + HOLD - 1), Offer::Held(_)));
        assert_eq!(case.known(), "a b c d e f g h i j k", "the last good answer stays in use");
        assert!(matches!(case.full("a b c d e f g", 5 + HOLD), Offer::Applied(_)));
        assert_eq!(case.known(), "a b c d e f g");
        assert!(case.roster.held().is_none());
    }

    #[test]
    fn new_addresses_of_a_held_answer_are_tried() {
        let mut case = Case::knowing("a b c");
        assert!(matches!(case.full("a x y", 1), Offer::Held(_)));
        assert!(case.roster.all().map(|node| &node.id).eq(["a", "b", "c", "x", "y"]));
        assert_eq!(case.roster.others().count(), 2);
    }

    #[test]
    fn other_removals_restart_the_hold() {
        let mut case = Case::knowing("a b c d e f g h i j k");
        assert!(matches!(case.full("a f g h i j k", 5), Offer::Held(_)));
        let Offer::Held(held) = case.full("a b c d e j k", 5 + HOLD) else { panic!("applied") };
        assert_eq!(held.since, Nanos(5 + HOLD), "the hold starts again");
        assert_eq!(case.known(), "a b c d e f g h i j k");
        let Offer::Held(held) = case.full("a b c d e", 6 + HOLD) else { panic!("applied") };
        assert_eq!(held.since, Nanos(6 + HOLD), "so it does for more removals");
        // Fewer removals of the same nodes are a repetition.
        assert!(matches!(case.full("a b c d e k", 6 + 2 * HOLD), Offer::Applied(_)));
        assert_eq!(case.known(), "a b c d e k");
    }

    #[test]
    fn new_instance_must_answer_in_full() {
        let mut case = Case::knowing("a b c d");
        assert!(matches!(case.full("a b", 5), Offer::Held(_)));
        case.roster.begin();
        assert!(case.roster.confirm(Nanos(6)).is_none());
        assert_eq!(case.answer(Mode::Delta, "e", "", 6), Offer::NoBase);
        assert!(matches!(case.full("a b c d", 7), Offer::Applied(_)));
        assert!(matches!(case.answer(Mode::Delta, "e", "", 8), Offer::Applied(_)));
        assert_eq!(case.known(), "a b c d e");
    }

    #[test]
    fn removal_is_applied_as_far_as_the_cluster_explains_it() {
        let mut case = Case::knowing("a b c d");
        assert_eq!(case.roster.set_active(3, Nanos(1)), None);
        assert!(matches!(case.full("a b", 2), Offer::Held(_)));
        assert_eq!(case.roster.set_active(2, Nanos(3)), None, "one removal is not explained");
        assert_eq!(case.roster.set_active(1, Nanos(4)).unwrap().removed, ["c", "d"]);
        case.roster.set_active(0, Nanos(5));
        assert!(matches!(case.full("a", 6), Offer::Applied(_)));
    }

    #[test]
    fn good_answer_ends_the_hold() {
        let mut case = Case::knowing("a b c d");
        assert!(matches!(case.full("a b", 5), Offer::Held(_)));
        assert!(matches!(case.full("a b c d", 6), Offer::Applied(_)));
        assert!(matches!(case.full("a b", 5 + HOLD), Offer::Held(_)), "the hold starts again");
    }

    #[test]
    fn empty_answer_needs_an_operator() {
        for empty in ["", "a"] {
            let mut case = Case::knowing("a b c");
            for now in [1, 1 + HOLD, 1 + 10 * HOLD] {
                let Offer::Held(held) = case.full(empty, now) else { panic!("applied") };
                assert!(held.wants_operator);
            }
            assert_eq!(case.known(), "a b c");
            assert_eq!(case.roster.confirm(Nanos(2)).unwrap().removed, ["b", "c"]);
            assert_eq!(case.known(), "a");
            assert!(case.roster.confirm(Nanos(3)).is_none());
        }
    }

    #[test]
    fn successive_changes_are_held_together() {
        let mut case = Case::knowing("a b c d");
        assert!(matches!(case.answer(Mode::Delta, "", "b c", 1), Offer::Held(_)));
        assert!(matches!(case.answer(Mode::Delta, "", "d", 2), Offer::Held(_)));
        assert_eq!(case.known(), "a b c d");
    }
}
