//! `zepto-host member`: lists the members of a cluster, and removes dead ones.

use clap::{Args, Subcommand};
use core::time::Duration;
use serde_json::json;
use tokio::time::{Instant, sleep};
use zepto_client::admin::{ListedMember, Problem};
use zepto_client::message::{MemberStatus, Operation, Status};
use zepto_cluster::topology::MemberState;

use crate::cluster::{ClusterArgs, DECIDE_WITHIN};
use crate::status::problem_lines;
use zepto_client::Client;
use zepto_console::failure::Failure;
use zepto_console::format::{self, show_state};
use zepto_console::table::{Table, or_dash};

/// The pause between two questions about a suspect member.
const ASK_EVERY: Duration = Duration::from_millis(100);

/// Follows the sentence about a removed voter that no other node can replace.
const KEEPS_VOTE: &str = ", but keeps its vote until another node can replace it; with fewer than \
                          three nodes, add one: the loss of one more voter stops all changes";

/// List the members of a cluster, or remove a dead one
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host member list --at localhost:9000
  zepto-host member remove c --at localhost:9000")]
pub struct MemberArgs {
    /// The subcommand
    #[command(subcommand)]
    pub command: MemberCommand,
}

/// The subcommands of `member`.
#[derive(Clone, Debug, Subcommand)]
pub enum MemberCommand {
    /// List the members with their partitions and copies
    #[command(after_help = "\
Examples:
  zepto-host member list --at localhost:9000
  zepto-host member list --at localhost:9000 --json | jq '.[].name'

COPIES counts the complete copies of a member, including the partitions that it owns; FILLING counts
the copies that it is still receiving; VOTES shows whether it is a voter of the control log;
VERSION is that of its program, or - if it does not answer within a second.")]
    List(ClusterArgs),
    /// Remove a member that is DEAD
    #[command(after_help = "\
Example:
  zepto-host member remove c --at localhost:9000

Drain and stop a running member first. If the member is SUSPECT, the command waits up to 15 seconds
until it is DEAD. A member that held the last copy of a partition cannot be removed before that
partition is recovered.")]
    Remove(RemoveArgs),
    /// Approve a pending removal by discovery
    #[command(after_help = "\
Example:
  zepto-host member confirm --at localhost:9000

An answer of the discovery plugin that would remove more than 30 % of the nodes is held until it is
repeated after 30 s, or these nodes have died or left; `zepto-host plugin list` shows it. An answer
without any of the active nodes is applied only after this command.
The command affects the node at --at and removes no member of the cluster.")]
    Confirm(ClusterArgs),
}

/// The member to remove.
#[derive(Args, Clone, Debug)]
pub struct RemoveArgs {
    /// Name of the node
    pub node: String,
    /// The cluster
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// Runs the command.
///
/// # Errors
/// The operation is refused, or no node answers.
pub async fn member(args: MemberArgs) -> Result<(), Failure> {
    match args.command {
        MemberCommand::List(cluster) => list(&cluster).await,
        MemberCommand::Remove(RemoveArgs { node, cluster }) => {
            wait_while_suspect(&node, &cluster).await;
            let remove = Operation::Remove { node: node.clone() };
            let index = cluster.operate("member remove", remove).await?;
            // The member is removed, so a node that does not answer now is no error.
            let keeps_vote = !cluster.json
                && cluster.status("member remove").await.is_ok_and(|status| has_old_voter(&status));
            let vote = if keeps_vote { KEEPS_VOTE } else { "" };
            let sentence = format!("{node} was removed from the cluster{vote}");
            cluster.print_result(index, json!({"node": node}), &sentence)
        }
        MemberCommand::Confirm(cluster) => {
            let client = cluster.client()?.within(DECIDE_WITHIN);
            let text = cluster.explain("member confirm", client.confirm_removals().await)?;
            cluster.print(&json!({"confirmed": text}), &text)
        }
    }
}

/// Problems name a member as soon as it is silent, but it can be removed only once it is dead. In
/// any other case this returns, and the removal says what is wrong.
async fn wait_while_suspect(node: &str, cluster: &ClusterArgs) {
    let is_undecided = |status: Status| {
        let is_suspect =
            |it: &MemberStatus| it.name == node && it.suspect && it.state != MemberState::Dead;
        status.members.iter().any(is_suspect) && Problem::of_log(&status).is_none()
    };
    let until = Instant::now() + DECIDE_WITHIN;
    while Instant::now() < until && cluster.status("member remove").await.is_ok_and(is_undecided) {
        sleep(ASK_EVERY).await;
    }
}

/// Whether a removed member still votes in the control log.
fn has_old_voter(status: &Status) -> bool {
    let voters = status.members.iter().filter(|member| member.votes).count();
    status.log.voters as usize > voters
}

async fn list(cluster: &ClusterArgs) -> Result<(), Failure> {
    let report = cluster.explain("member list", cluster.client()?.report().await)?;
    let status = &report.status;
    let members = cluster.client()?.list_members(status).await;
    if cluster.json {
        let members = serde_json::to_string(&members);
        let members = members.map_err(|e| Failure::failed(&cluster.doing("member list"), e))?;
        return format::print(&format!("{members}\n"));
    }
    let leader = leader(cluster.client()?, status).await;
    format::print(&format!(
        "{}{}{}",
        problem_lines(&report),
        table(&members),
        summary(status, leader.as_deref())
    ))
}

/// The leader of the control log, if the node knows it: its name, or its address without a name.
async fn leader(client: &Client, status: &Status) -> Option<String> {
    match (status.log.has_leader, status.leader) {
        (false, _) => return None,
        (true, true) => return Some(status.name.clone()),
        (true, false) => {}
    }
    let address = client.leader().await.ok()??;
    let named = status.members.iter().find(|member| member.address == address);
    Some(named.map_or(address, |member| member.name.clone()))
}

/// The state of the cluster in one line.
fn summary(status: &Status, leader: Option<&str>) -> String {
    let leads = leader
        .map_or_else(|| "no node leads the log".to_owned(), |name| format!("{name} leads the log"));
    format!(
        "{}, copies {}: {} short of copies, {} moving, {} offline; {leads}, term {}\n",
        format::counted(status.partitions.into(), "partition"),
        status.copies,
        format::count(status.short_of_copies.into()),
        format::count(status.moving.into()),
        format::count(status.offline.into()),
        status.log.term,
    )
}

fn table(members: &[ListedMember]) -> String {
    Table::of(members)
        .left("MEMBER", |row| &*row.member.name)
        .right("ID", |row| row.member.node)
        .right("INCARNATION", |row| row.member.incarnation)
        .left("STATE", |row| show_state(row.member.state, row.member.suspect))
        .left("ZONE", |row| or_dash(Some(&row.member.zone)))
        .right("WEIGHT", |row| row.member.weight)
        .left("VOTES", |row| if row.member.votes { "yes" } else { "no" })
        .right("PARTITIONS", |row| row.member.partitions)
        .right("COPIES", |row| row.member.copies)
        .right("FILLING", |row| row.member.filling)
        .right("SILENT", |row| or_dash(row.member.silent_ms.map(|ms| format!("{ms} ms"))))
        .left("VERSION", |row| or_dash(row.version.as_ref()))
        .left("ADDRESS", |row| &*row.member.address)
        .text()
}

#[cfg(test)]
mod tests {
    use zepto_client::message::MemberStatus;
    use zepto_cluster::topology::MemberState;
    use zepto_core::{Incarnation, NodeId};

    use super::*;

    #[test]
    fn removed_voter_is_noticed() {
        let mut status = crate::status::tests::status();
        assert_eq!((status.log.voters, has_old_voter(&status)), (3, true), "a and b vote");
        status.log.voters = 2;
        assert!(!has_old_voter(&status));
    }

    #[test]
    fn table_shows_every_field() {
        let member = MemberStatus {
            name: "c".into(),
            node: NodeId(3),
            incarnation: Incarnation(7),
            state: MemberState::Leaving,
            suspect: false,
            silent_ms: Some(90),
            address: "h:1".into(),
            partitions: 12,
            copies: 30,
            filling: 4,
            weight: 200,
            zone: String::new(),
            votes: true,
        };
        let text = table(&[ListedMember::new(member, Some("1.2.3".into()))]);
        let line: Vec<&str> = text.lines().nth(1).unwrap().split_whitespace().collect();
        assert_eq!(line.join(" "), "c 3 7 LEAVING - 200 yes 12 30 4 90 ms 1.2.3 h:1");
    }

    #[test]
    fn summary_names_the_leader() {
        let status = crate::status::tests::status();
        let expected = "4,096 partitions, copies 1: 1,365 short of copies, 12 moving, 5 offline; b \
                        leads the log, term 3\n";
        assert_eq!(summary(&status, Some("b")), expected);
        assert!(summary(&status, None).contains("no node leads the log, term 3"));
    }
}
