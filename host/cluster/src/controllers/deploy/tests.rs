//! Members that follow deploys through the real log, while they fail, restart and refuse modules.

use super::*;
use crate::topology::deploys::{DeployStep, Stage};
use crate::topology::{Applied, Command, Topology};
use std::collections::BTreeSet;
use zepto_abi::Incarnation;
use zepto_core::hash::mix;
use zepto_core::limits::{DEPLOY_WHY_BYTES_MAX, DEPLOYS_MAX};

const PLUGIN: &str = "p";

fn module(number: u8) -> Module {
    Module { sha256: [number; 32] }
}

#[derive(Default)]
struct Node {
    is_up: bool,
    incarnation: u64,
    /// `None` while the node is down, or does not allow deploys.
    follower: Option<Follower>,
    is_closed: bool,
    noted: Option<Module>,
    refuses: BTreeSet<Module>,
    /// Attempts to get a module that will fail.
    misses: u32,
    probation: Option<Probation>,
}

struct World {
    topology: Topology,
    nodes: Vec<Node>,
    now: Nanos,
}

impl World {
    fn new(nodes: usize) -> Self {
        let nodes = Vec::from_iter((0..nodes).map(|_| Node::default()));
        let mut world = Self { topology: Topology::empty(), nodes, now: Nanos(0) };
        assert!(world.apply(&Command::Bootstrap { cluster: 7, bits: 1, copies: 1 }));
        (0..world.nodes.len()).for_each(|node| world.start(node));
        world
    }

    fn apply(&mut self, command: &Command) -> bool {
        let applied = self.topology.apply(self.topology.placement.index + 1, 1, command);
        self.topology.deploys.check().unwrap();
        matches!(applied, Applied::Changed(_))
    }

    fn propose(&mut self, plugin: &str, what: DeployChange) -> bool {
        self.apply(&Command::Deploy(Box::new(DeployStep { plugin: plugin.into(), what })))
    }

    fn begin(&mut self, module: Option<Module>) -> bool {
        self.propose(PLUGIN, DeployChange::Begin { module, asked_by: "ann".into() })
    }

    fn deploy(&self) -> Option<Deploy> {
        self.topology.deploys.of(PLUGIN).cloned()
    }

    fn member(&self, node: usize) -> (NodeId, Incarnation) {
        (NodeId(node as u32 + 1), Incarnation(self.nodes[node].incarnation))
    }

    fn start(&mut self, place: usize) {
        self.nodes[place].incarnation += 1;
        let (node, incarnation) = self.member(place);
        let own = &mut self.nodes[place];
        own.follower = (!own.is_closed).then(|| Follower::new(node, own.noted, own.probation));
        own.is_up = true;
        let name = format!("n{place}");
        let address = format!("n{place}:1");
        let zone = String::new();
        assert!(self.apply(&Command::Join {
            name,
            incarnation,
            address,
            shards: 1,
            weight: 0,
            zone
        }));
        assert!(self.apply(&Command::Activate { node, incarnation }));
    }

    fn kill(&mut self, place: usize) {
        self.nodes[place].is_up = false;
        self.nodes[place].follower = None;
        let (node, incarnation) = self.member(place);
        self.apply(&Command::DeclareDead { node, incarnation });
    }

    /// Lets a node do one thing, and returns its proposal.
    fn act(&mut self, place: usize) -> Option<DeployChange> {
        let deploy = self.deploy();
        let (id, _) = self.member(place);
        let node = &mut self.nodes[place];
        let deploy = deploy.as_ref();
        let Some(follower) = &mut node.follower else {
            return decline(deploy.filter(|_| node.is_up)?, id, Answer::NotAllowed);
        };
        let (to, is_tried) = match follower.next(deploy, self.now) {
            Action::Rest(_) => return None,
            Action::Propose(change) => return Some(change),
            Action::Advance(module) => (Some(module), true),
            Action::RollBack(to) => (to, false),
        };
        if let Some(deploy) = deploy.filter(|one| one.is_rolling() && to != one.previous) {
            assert!(deploy.is_turn_of(id) || deploy.answers.contains_key(&id), "out of turn");
        }
        if to.is_some() && node.misses > 0 {
            node.misses -= 1;
            follower.failed(deploy, Trouble::Missing("gone".into()), self.now);
        } else if to.is_some_and(|module| node.refuses.contains(&module)) {
            follower.failed(deploy, Trouble::Refused("no".into()), self.now);
        } else {
            follower.switched(deploy);
            follower.kept();
            assert!(is_tried || to == node.noted || follower.probation().is_none());
            node.noted = to;
            node.probation = follower.probation();
        }
        None
    }

    fn step(&mut self, place: usize) {
        if let Some(change) = self.act(place) {
            assert!(self.propose(PLUGIN, change), "a timely answer is accepted");
        }
    }

    fn fail_probation(&mut self, place: usize) {
        let deploy = self.deploy();
        let node = &mut self.nodes[place];
        if let Some(follower) = node.follower.as_mut().filter(|_| node.probation.is_some()) {
            follower.fell_back(deploy.as_ref(), "trap", self.now);
            node.noted = follower.runs();
            node.probation = None;
        }
    }

    fn settle(&mut self) -> Vec<Option<Module>> {
        for _ in 0..60 {
            self.now = self.now.after(PAUSES.longest);
            (0..self.nodes.len()).for_each(|node| self.step(node));
        }
        self.nodes.iter().map(|node| node.noted).collect()
    }

    fn stage(&self) -> Stage {
        self.deploy().unwrap().stage
    }
}

fn rolled_back(node: &str, why: &str) -> Stage {
    Stage::RolledBack { node: node.into(), why: why.into() }
}

#[test]
fn one_refusal_returns_all_to_the_previous_version() {
    let mut world = World::new(3);
    let [a, b] = [1, 2].map(|number| Some(module(number)));
    assert!(!world.begin(None), "nothing to undo");
    assert!(world.begin(a) && world.begin(a) && !world.begin(b));
    assert_eq!((world.settle(), world.stage()), (vec![a; 3], Stage::Done));
    world.nodes[2].refuses.extend(b);
    assert!(world.begin(b));
    assert_eq!((world.settle(), world.stage()), (vec![a; 3], rolled_back("n2", "no")));
    let answers = Vec::from_iter(world.deploy().unwrap().answers.into_values());
    assert_eq!(answers, [Answer::Returned, Answer::Returned, Answer::Refused]);
    assert!(world.begin(None));
    assert_eq!((world.settle(), world.stage()), (vec![None; 3], Stage::Done));
}

#[test]
fn only_members_that_had_their_turn_roll_back() {
    let mut world = World::new(3);
    let a = Some(module(1));
    world.kill(2);
    world.nodes[2].refuses.extend(a);
    world.begin(a);
    world.settle();
    world.start(2);
    assert_eq!((world.settle(), world.stage()), (vec![a, a, None], Stage::Done));
    assert_eq!(world.nodes[2].follower.as_ref().unwrap().problem(), Some("no"));
    world.nodes[2].refuses.clear();
    world.settle();
    world.fail_probation(2);
    assert_eq!((world.settle(), world.stage()), (vec![a; 3], Stage::Done));
    // A restart does not end the probation.
    world.kill(1);
    world.start(1);
    world.fail_probation(1);
    let failed = rolled_back("n1", "it failed on probation: trap");
    assert_eq!((world.settle(), world.stage()), (vec![None; 3], failed));
}

#[test]
fn missing_module_is_refused_after_some_attempts() {
    for (misses, stage) in [(FETCHES - 1, Stage::Done), (FETCHES, rolled_back("n1", "gone"))] {
        let mut world = World::new(2);
        world.nodes[1].misses = misses;
        world.begin(Some(module(1)));
        world.settle();
        assert_eq!(world.stage(), stage);
    }
}

#[test]
fn deploy_without_a_taker_changes_nothing() {
    let mut world = World::new(1);
    world.nodes[0].follower = None;
    world.begin(Some(module(1)));
    world.settle();
    assert_eq!((world.stage(), world.deploy().unwrap().settled()), (Stage::Unwanted, None));
}

#[test]
fn log_bounds_deploys_and_reasons() {
    let mut world = World::new(1);
    let begin = DeployChange::Begin { module: Some(module(1)), asked_by: String::new() };
    assert!(!world.propose(&"n".repeat(33), begin.clone()));
    assert!((1..DEPLOYS_MAX).all(|number| world.propose(&number.to_string(), begin.clone())));
    assert!(world.begin(Some(module(1))) && !world.propose("more", begin.clone()));
    let id = world.deploy().unwrap().id;
    let why = "€".repeat(DEPLOY_WHY_BYTES_MAX);
    let node = NodeId(1);
    let answer = Answer::Refused;
    assert!(world.propose(PLUGIN, DeployChange::Answer { id, node, answer, why }));
    assert!(world.propose("more", begin), "a deploy that has left nothing makes room");
}

/// Whatever happens, the deploy ends, and every member that can runs the version that the log has.
#[test]
fn members_agree_after_random_faults() {
    let mut stages = BTreeSet::new();
    for seed in 0..300 {
        let mut state = mix(seed);
        let mut below = |limit: usize| {
            state = mix(state.wrapping_add(1));
            (state % limit as u64) as usize
        };
        let mut world = World::new(1 + below(5));
        let mut delayed = Vec::new();
        for _ in 0..200 {
            let node = below(world.nodes.len());
            let some = module(below(4) as u8);
            world.now = world.now.after(PAUSES.first / 4);
            match below(60) {
                0..=2 => _ = world.begin(Some(some)),
                3 => _ = world.begin(None),
                4 => world.kill(node),
                5..=7 => {
                    world.kill(node);
                    world.nodes[node].is_closed = below(6) == 0;
                    world.start(node);
                }
                8 => _ = world.nodes[node].refuses.insert(some),
                9 => world.nodes[node].misses = below(7) as u32,
                10 => world.fail_probation(node),
                11..=14 => delayed.extend(world.act(node)),
                15..=16 if !delayed.is_empty() => {
                    world.propose(PLUGIN, delayed.swap_remove(below(delayed.len())));
                }
                _ => world.step(node),
            }
        }
        for node in 0..world.nodes.len() {
            if !world.nodes[node].is_up {
                world.start(node);
            }
        }
        world.settle();
        let Some(deploy) = world.deploy() else { continue };
        assert!(!deploy.is_rolling(), "seed {seed}: {deploy:?}");
        let is_rolled_back = matches!(deploy.stage, Stage::RolledBack { .. });
        let is_awaited = is_rolled_back && deploy.answers.values().any(|one| *one == Answer::Runs);
        assert!(!is_awaited, "seed {seed}: {deploy:?}");
        for node in world.nodes.iter().filter(|node| !node.is_closed) {
            let cannot = deploy.settled().is_some_and(|module| node.refuses.contains(&module));
            assert!(cannot || node.noted == deploy.settled(), "seed {seed}: {deploy:?}");
        }
        stages.insert((is_rolled_back, deploy.stage == Stage::Done));
    }
    assert_eq!(stages.len(), 3, "every ending occurs");
}
