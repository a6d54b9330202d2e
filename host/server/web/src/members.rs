//! What one member says about itself, and the problems that only it knows.

use crate::rates::Rates;
use jiff::Timestamp;
use serde_json::{Value, json};
use zepto_client::Client;
use zepto_client::admin::Problem;
use zepto_client::message::{
    Activity, HistoryStatus, JournalState, JournalStatus, MemberStatus, PluginStatus, Status,
};
use zepto_cluster::topology::MemberState;

/// The answers of a member. Only the status is sure to have come in time.
pub(crate) struct Answers {
    pub status: Status,
    journal: Option<JournalStatus>,
    history: Option<HistoryStatus>,
    /// The member's activity samples, with the time of their arrival, in milliseconds since 1970.
    pub activity: Option<(i64, Activity)>,
}

impl Answers {
    /// `None` if the member does not answer.
    pub async fn ask(client: &Client, cluster: &str, member: &MemberStatus) -> Option<Self> {
        if member.state == MemberState::Dead || member.suspect {
            return None;
        }
        let client = client.at(&member.address).within(crate::cluster::ANSWER_WITHIN);
        let activity = async {
            let activity = client.activity().await.ok()??;
            Some((Timestamp::now().as_millisecond(), activity))
        };
        let status = client.status(crate::cluster::ANSWER_WITHIN);
        let (status, journal, history, activity) =
            tokio::join!(status, client.journal(), client.history(), activity);
        // Another node may have the address by now.
        let status = status.ok().filter(|it| it.cluster == cluster && it.node == member.node)?;
        Some(Self {
            status,
            journal: journal.ok().flatten(),
            history: history.ok().flatten(),
            activity,
        })
    }

    pub fn figures(&self, rates: &Rates, end_ms: i64) -> Value {
        let Self { status, journal, history, activity } = self;
        let activity = activity.as_ref().map(|(_, activity)| activity);
        let has_journal = journal.as_ref().is_some_and(|it| it.state != JournalState::Off);
        let disk = history.as_ref().filter(|_| has_journal);
        let plugin = |it: &PluginStatus| {
            json!({
                "name": it.name, "version": it.version, "target": it.target, "state": it.state,
                "kinds": it.kinds, "last_error": it.last_error,
                "grants": activity.and_then(|all| all.grants.get(&it.name)),
            })
        };
        json!({
            "version": status.version,
            "commit": activity.and_then(|it| it.commit.as_ref()),
            "leader": status.leader,
            "uptime_ms": status.uptime_ms,
            "memory": [status.store.bytes, status.store_limit_bytes],
            "disk": disk.map(|it| [it.disk_bytes, it.disk_bytes.saturating_add(it.free_bytes)]),
            "rate": activity.and(rates.last_of(status.node, status.incarnation, end_ms)),
            "refusals": activity.map(|it| &it.refusals),
            "plugins": Vec::from_iter(status.plugins.iter().map(plugin)),
        })
    }

    /// The problems that the member reports about itself. Their texts call it "this node".
    pub fn problems(&self, address: &str) -> Vec<String> {
        let journal = self.journal.clone().unwrap_or_default();
        let own = Problem::of_node(&self.status, &journal)
            .chain(self.history.iter().flat_map(Problem::of_history));
        let plugins = self.status.plugins.iter().filter_map(|plugin| {
            let PluginStatus { name, state, last_error, .. } = plugin;
            match (state.as_str(), plugin.held) {
                ("failed" | "restarting", _) => Some(format!(
                    "plugin {name} has failed ({last_error}); replace it with `zepto-host plugin \
                     reload {name} FILE --at {address}`"
                )),
                ("suspended", _) => Some(format!("plugin {name} is suspended: {last_error}")),
                (_, held) => held.map(|nodes| {
                    format!(
                        "plugin {name} no longer finds {nodes} of the nodes; if they are gone, \
                         run `zepto-host member confirm --at {address}`"
                    )
                }),
            }
        });
        own.map(|problem| problem.text).chain(plugins).collect()
    }
}
