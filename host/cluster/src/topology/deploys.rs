//! Deploys: which module each plugin runs in the whole cluster, and how far a replacement is.
//!
//! The log has the hash of a module, not its bytes. It gives the *turn* to one member after the
//! other, and each answers with an entry of its own. So a deploy depends neither on the command
//! that began it nor on a leader. [`crate::controllers::deploy`] decides what a member does.

use super::{Event, Member, MemberState, Placement, Refused};
use core::fmt;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use zepto_abi::NodeId;
use zepto_core::limits::{
    DEPLOY_WHY_BYTES_MAX, DEPLOYS_MAX, JOB_TEXT_BYTES_MAX, PLUGIN_NAME_BYTES_MAX,
};

/// A WebAssembly module, by its content. Its text is its hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Module {
    /// The SHA-256 of its bytes.
    pub sha256: [u8; 32],
}

impl fmt::Display for Module {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.sha256))
    }
}

/// What a member has done about a deploy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The member has put the module into service.
    Runs,
    /// Its configuration does not allow deploys of the plugin.
    NotAllowed,
    /// The member has no plugin of this name.
    NoPlugin,
    /// The member has refused the module, or the module has failed there on probation.
    Refused,
    /// The member ran the module, and has returned to the previous version.
    Returned,
    /// The member ran the module, and cannot return to the previous version yet.
    Stuck,
}

/// How far a deploy is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    /// The members take the module, one after the other.
    Rolling {
        /// The member whose answer is awaited; `None` while all that are left are starting.
        turn: Option<NodeId>,
    },
    /// Every member that ran has answered. The others take the module when they come.
    Done,
    /// A member has refused the module, and all return to the previous version.
    RolledBack {
        /// The name of that member.
        node: String,
        /// Its reason.
        why: String,
    },
    /// No member has taken part, and nothing has changed.
    Unwanted,
}

/// The last deploy of a plugin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deploy {
    /// The index of the entry that began it.
    pub id: u64,
    /// The new version; `None` for the file in the configuration of each node.
    pub module: Option<Module>,
    /// The version before the deploy; `None` for the configured file.
    pub previous: Option<Module>,
    /// The operator.
    pub asked_by: String,
    /// How far it is.
    pub stage: Stage,
    /// The members that had their turn.
    pub answers: BTreeMap<NodeId, Answer>,
}

/// An entry of the log about a deploy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeployStep {
    /// The name of the plugin.
    pub plugin: String,
    /// What happens.
    pub what: DeployChange,
}

/// What a [`DeployStep`] does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeployChange {
    /// Begins a deploy. It changes nothing if this module is deployed, or being deployed.
    Begin {
        /// See [`Deploy::module`].
        module: Option<Module>,
        /// The operator.
        asked_by: String,
    },
    /// Notes the answer of a member.
    Answer {
        /// The deploy.
        id: u64,
        /// The member.
        node: NodeId,
        /// Its answer.
        answer: Answer,
        /// The reason for [`Answer::Refused`]; otherwise empty.
        why: String,
    },
}

/// The last deploy of each plugin, by the name of the plugin.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deploys(BTreeMap<String, Deploy>);

impl Deploy {
    /// Whether members are still to get their turn.
    pub fn is_rolling(&self) -> bool {
        matches!(self.stage, Stage::Rolling { .. })
    }

    /// Whether the deploy waits for the answer of this member.
    pub fn is_turn_of(&self, node: NodeId) -> bool {
        self.stage == Stage::Rolling { turn: Some(node) }
    }

    /// The version of a member that has had no turn.
    pub fn settled(&self) -> Option<Module> {
        if self.stage == Stage::Done { self.module } else { self.previous }
    }

    /// The version that a member is to run now.
    pub fn wanted_on(&self, node: NodeId) -> Option<Module> {
        let is_reached = self.is_turn_of(node) || self.answers.contains_key(&node);
        if self.is_rolling() && is_reached { self.module } else { self.settled() }
    }

    /// Whether a member may give this answer now.
    pub fn accepts(&self, node: NodeId, answer: Answer) -> bool {
        let is_rolled_back = matches!(self.stage, Stage::RolledBack { .. });
        let runs = self.answers.get(&node) == Some(&Answer::Runs);
        match answer {
            Answer::Runs | Answer::NotAllowed | Answer::NoPlugin => self.is_turn_of(node),
            Answer::Refused => self.is_turn_of(node) || (runs && !is_rolled_back),
            Answer::Returned | Answer::Stuck => runs && is_rolled_back,
        }
    }

    /// The stage once the turn has passed to the next member, if that is due.
    fn next_stage(&self, placement: &Placement) -> Option<Stage> {
        let Stage::Rolling { turn } = self.stage else { return None };
        let left = || placement.members.iter().filter(|one| !self.answers.contains_key(&one.id));
        if left().any(|member| Some(member.id) == turn && member.takes_part()) {
            return None;
        }
        if let Some(next) = left().find(|member| member.takes_part()) {
            return Some(Stage::Rolling { turn: Some(next.id) });
        }
        let is_starting = |member: &Member| member.state == MemberState::Joining;
        if left().any(is_starting) || !placement.members.iter().any(Member::takes_part) {
            return turn.map(|_| Stage::Rolling { turn: None });
        }
        let is_taken = self.answers.values().any(|answer| *answer == Answer::Runs);
        Some(if is_taken || self.module.is_none() { Stage::Done } else { Stage::Unwanted })
    }

    fn is_valid(&self) -> bool {
        let why = if let Stage::RolledBack { why, .. } = &self.stage { why.len() } else { 0 };
        self.asked_by.len() <= JOB_TEXT_BYTES_MAX && why <= DEPLOY_WHY_BYTES_MAX
    }
}

impl Deploys {
    /// The last deploy of a plugin.
    pub fn of(&self, plugin: &str) -> Option<&Deploy> {
        self.0.get(plugin)
    }

    /// All plugins that had a deploy, each with its last one.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Deploy)> {
        self.0.iter().map(|(plugin, deploy)| (plugin.as_str(), deploy))
    }

    /// Checks what a snapshot of the log has.
    ///
    /// # Errors
    /// A limit is exceeded.
    pub fn check(&self) -> Result<(), &'static str> {
        let is_valid = |(plugin, deploy): (&str, &Deploy)| is_name(plugin) && deploy.is_valid();
        let holds = self.0.len() <= DEPLOYS_MAX && self.iter().all(is_valid);
        if holds { Ok(()) } else { Err("a deploy exceeds its limits") }
    }

    /// Applies the entry with this index.
    pub(super) fn apply(
        &mut self,
        index: u64,
        DeployStep { plugin, what }: &DeployStep,
        placement: &Placement,
    ) -> Result<Vec<Event>, Refused> {
        let (id, node, answer, why) = match what {
            DeployChange::Begin { module, asked_by } => {
                return self.begin(index, plugin, *module, asked_by);
            }
            DeployChange::Answer { id, node, answer, why } => (*id, *node, *answer, why),
        };
        let member = placement.member(node).ok_or(Refused::NoMember(node))?;
        let deploy = self.0.get_mut(plugin);
        let deploy = deploy.filter(|deploy| deploy.id == id && deploy.accepts(node, answer));
        let deploy = deploy.ok_or_else(|| invalid(format!("deploy {id} awaits no such answer")))?;
        // Members that were removed must not let the answers grow without a limit.
        deploy.answers.retain(|node, _| placement.member(*node).is_some());
        deploy.answers.insert(node, answer);
        if answer != Answer::Refused {
            return Ok(Vec::new());
        }
        let node = member.name.clone();
        let why = shorten(why).to_owned();
        deploy.stage = Stage::RolledBack { node, why };
        Ok(vec![Event::Deploy(plugin.clone(), deploy.module, deploy.stage.clone())])
    }

    fn begin(
        &mut self,
        id: u64,
        plugin: &str,
        module: Option<Module>,
        asked_by: &str,
    ) -> Result<Vec<Event>, Refused> {
        let previous = match self.of(plugin) {
            Some(last) if last.module == module && last.stage == Stage::Done => return Ok(vec![]),
            Some(last) if last.module == module && last.is_rolling() => return Ok(vec![]),
            Some(last) if last.is_rolling() => {
                return Err(invalid(format!(
                    "{} is deploying another version of {plugin}; wait until that has ended",
                    last.asked_by
                )));
            }
            Some(last) => last.settled(),
            None if module.is_none() => {
                return Err(invalid(format!("no version of {plugin:?} is deployed")));
            }
            None => None,
        };
        let asked_by = asked_by.to_owned();
        let stage = Stage::Rolling { turn: None };
        let deploy = Deploy { id, module, previous, asked_by, stage, answers: BTreeMap::new() };
        if !is_name(plugin) || !deploy.is_valid() {
            return Err(invalid("the name of the plugin or of the operator is too long".into()));
        }
        if self.of(plugin).is_none() && self.0.len() >= DEPLOYS_MAX {
            self.0.retain(|_, deploy| deploy.is_rolling() || deploy.settled().is_some());
            if self.0.len() >= DEPLOYS_MAX {
                return Err(invalid(format!("{DEPLOYS_MAX} plugins are deployed; undo one first")));
            }
        }
        let began = Event::Deploy(plugin.to_owned(), module, deploy.stage.clone());
        self.0.insert(plugin.to_owned(), deploy);
        Ok(vec![began])
    }

    /// Whether [`Self::advance`] would change something.
    pub(super) fn is_due(&self, placement: &Placement) -> bool {
        self.0.values().any(|deploy| deploy.next_stage(placement).is_some())
    }

    /// Passes on the turns of members that have answered or are gone, and ends deploys.
    pub(super) fn advance(&mut self, placement: &Placement) -> Vec<Event> {
        let mut events = Vec::new();
        for (plugin, deploy) in &mut self.0 {
            let Some(stage) = deploy.next_stage(placement) else { continue };
            deploy.stage = stage;
            if !deploy.is_rolling() {
                events.push(Event::Deploy(plugin.clone(), deploy.module, deploy.stage.clone()));
            }
        }
        events
    }
}

impl Stage {
    /// The beginning of this stage, in words.
    pub(super) fn describe(&self, plugin: &str, module: Option<Module>) -> String {
        let version = module.map_or("its configured file".to_owned(), |one| one.to_string());
        let what = match self {
            Self::Rolling { .. } => "begins".to_owned(),
            Self::Done => "is done".to_owned(),
            Self::RolledBack { node, why } => format!("is rolled back: {node} refuses it: {why}"),
            Self::Unwanted => "has ended, because no node allows it".to_owned(),
        };
        format!("the deploy of plugin {plugin} ({version}) {what}")
    }
}

/// As much of a reason as the log keeps.
pub fn shorten(why: &str) -> &str {
    &why[..why.floor_char_boundary(DEPLOY_WHY_BYTES_MAX)]
}

fn is_name(plugin: &str) -> bool {
    plugin.len() <= PLUGIN_NAME_BYTES_MAX
}

fn invalid(text: String) -> Refused {
    Refused::Invalid(text)
}
