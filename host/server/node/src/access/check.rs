//! The one place that decides whether a caller may send a request, or open a lane.

use super::Caller;
use super::audit::name_of;
use crate::service::symbols::is_within;
use crate::transport::LaneKind;
use std::sync::Arc;
use tokio::time::Instant;
use zepto_cluster::topology::writers::{Scope, WriterStep};
use zepto_control::State;
use zepto_core::Refusal;
use zepto_core::limits::SYMBOL_NAME_BYTES_MAX;
use zepto_protocol::lane::ucx::Wanted;
use zepto_protocol::message::{
    DeployRequest, Operation, Query, QueryKind, ReadRequest, Request, Restriction, Role,
    SnapshotRequest,
};
use zepto_rpc::HandlerError;
use zepto_rpc::Rejection;

impl Caller {
    /// Has `answer` carry out a request if the caller may send it, and leaves in the answer what
    /// the caller may see.
    pub async fn call<F: Future<Output = Result<Vec<u8>, HandlerError>>>(
        &self,
        mut request: Request,
        deadline: Instant,
        answer: impl FnOnce(Request) -> F,
    ) -> Result<Vec<u8>, HandlerError> {
        self.need(request.role(), || name_of(&request))?;
        self.need_names()?;
        if let Some(right) = self.restriction().and_then(|own| lacking(own, &request, self.state()))
        {
            return Err(self.deny(&name_of(&request), &right).into());
        }
        if self.restriction().is_some()
            && !self.access.narrowings.admits(&self.identity().name, &request)
        {
            let right = "the right to a scanned symbol";
            return Err(self.deny(&name_of(&request), right).into());
        }
        let mut _turn = None;
        if self.role() < Role::Node {
            self.sign(&mut request);
            self.claim(&mut request, deadline).await?;
            _turn = self.login.shares.turn(&request).await;
        }
        if !self.is_relay {
            self.note_read(&request);
        }
        let hides = self.hides(&request);
        let begun = self.note_command(&request).await?;
        let answer = answer(request).await;
        if let Some(begun) = begun {
            begun.end(&answer).await;
        }
        if hides { self.hide(&answer?) } else { answer }
    }

    /// Denies a series that the caller may not read. For requests outside RPC, such as HTTP.
    pub fn check_series(&self, request: &str, table: u16, symbol: &str) -> Result<(), Rejection> {
        self.need_names()?;
        let lacks = |own| lacking_table(own, table).or_else(|| lacking_symbol(own, symbol));
        self.restriction().and_then(lacks).map_or(Ok(()), |right| Err(self.deny(request, &right)))
    }

    /// Denies a lane that the caller may not open. Shards check the ticks in it.
    pub fn check_lane(&self, lane: &LaneKind) -> Result<(), Rejection> {
        let role = match lane {
            LaneKind::Queries | LaneKind::Subscriber(_) | LaneKind::Ucx(Wanted::Subscriber(_)) => {
                Role::Reader
            }
            LaneKind::Ticks(lane) | LaneKind::Ucx(Wanted::Lane(lane) | Wanted::Probe(lane)) => {
                lane.purpose.role()
            }
        };
        self.need(role, || "open-lane".into())?;
        self.need_names()
    }

    /// Refuses for now if the node cannot tell yet which tables the caller has.
    fn need_names(&self) -> Result<(), Rejection> {
        if self.identity().awaits_names {
            let why = "the node is starting, and does not know the names of tables yet";
            return Err(Rejection::new(Refusal::NotReady, why));
        }
        Ok(())
    }

    /// Writes the caller's authenticated name into the `asked_by` field of a request.
    fn sign(&self, request: &mut Request) {
        let asked_by = match request {
            Request::Operate(
                Operation::UndoJob { asked_by, .. }
                | Operation::CreateSnapshot { asked_by, .. }
                | Operation::CancelSnapshot { asked_by },
            )
            | Request::Snapshot(SnapshotRequest::CancelReturn { asked_by })
            | Request::Deploy(DeployRequest::Begin { asked_by, .. }) => asked_by,
            Request::Operate(Operation::Apply(plan)) => &mut plan.asked_by,
            _ => return,
        };
        asked_by.clone_from(&self.identity().name);
    }
}

fn lacking_table(own: &Restriction, table: u16) -> Option<String> {
    (!own.has_table(table)).then(|| format!("the right to table {table}"))
}

fn lacking_symbol(own: &Restriction, name: &str) -> Option<String> {
    let shown = &name[..name.floor_char_boundary(SYMBOL_NAME_BYTES_MAX)];
    (!own.has_symbol(name)).then(|| format!("the right to the symbol {shown:?}"))
}

/// The table or symbol that a request names beyond a restriction, whether or not it exists.
fn lacking(own: &Restriction, request: &Request, state: Option<&Arc<State>>) -> Option<String> {
    let table = |table| lacking_table(own, table);
    let symbol = |name: &String| lacking_symbol(own, name);
    let lacks = |table, id| state.and_then(|it| is_within(it, own, table, id)) == Some(false);
    let series = |of, id| table(of).or_else(|| lacks(of, id).then(|| "the right to a book".into()));
    match request {
        Request::Query(Query {
            ask: QueryKind::Series { table: of, symbol: name, .. }, ..
        })
        | Request::Gaps { series: Some((of, name)) } => table(*of).or_else(|| symbol(name)),
        Request::Intern { names } => names.iter().find_map(symbol),
        Request::KeepFeedPosition(position) => table(position.table),
        Request::Mixtures { table, symbol: Some(id), .. } => series(*table, *id),
        Request::Mixtures { table: of, symbol: None, .. } => table(*of),
        Request::NoteMixtures(all) => all.iter().find_map(|it| series(it.table, it.symbol)),
        Request::Writer(_, WriterStep::Take { scope: Scope::Lease(Some(of)), .. }) => table(*of),
        Request::Read(read) | Request::ReadAt(_, read) => match read {
            ReadRequest::Step(step) => {
                // The owner would skip a symbol that the caller has lost since the scan began.
                let of = step.question.table?;
                let named = step.parts.iter().filter_map(|part| part.symbols.as_ref()).flatten();
                let begun = step.cursor.filter(|it| it.within.is_some()).map(|it| it.series.1);
                let has_lost = named.copied().chain(begun).any(|id| lacks(of, id));
                table(of).or_else(|| has_lost.then(|| "the right to a scanned symbol".into()))
            }
            ReadRequest::Subscribe(lane) => {
                // A subscriber that has lost a symbol must not go on without it.
                let of = lane.terms.interest.table;
                let mut ids = lane.terms.cursors.iter().flat_map(|cursor| &cursor.symbols);
                let has_lost = ids.any(|id| lacks(of, *id));
                table(of).or_else(|| has_lost.then(|| "the right to a subscribed symbol".into()))
            }
            // A prefix pattern is not denied, because clients first look it up as a plain name.
            ReadRequest::Find(names) => {
                names.iter().filter(|it| !it.ends_with('*')).find_map(symbol)
            }
            ReadRequest::Ends { .. } | ReadRequest::Names(_) | ReadRequest::List { .. } => None,
        },
        _ => None,
    }
}
