//! Removes the symbols that a caller may not see from an answer.
//!
//! Plugins know all names, and may repeat them. So a restricted caller gets none of their texts.

use super::Caller;
use zepto_cluster::topology::deletions::{Selector, UNCOUNTED};
use zepto_cluster::topology::writers::Scope;
use zepto_protocol::message::{
    Answer, AnswerBody, Clients, Query, QueryKind, ReadAnswer, ReadRequest, Request, Response,
    Role, SnapshotAnswer,
};
use zepto_rpc::HandlerError;

impl Caller {
    /// Whether the answer to a request may have something to remove.
    pub(super) fn hides(&self, request: &Request) -> bool {
        match request {
            Request::Loads { .. } => true,
            // The answers to these requests are large. They have no symbols, or only those that
            // were checked.
            Request::Placement(_)
            | Request::Query(Query { ask: QueryKind::Series { .. }, .. })
            | Request::Read(ReadRequest::Step(_))
            | Request::ReadAt(_, ReadRequest::Step(_)) => false,
            _ => self.restriction().is_some(),
        }
    }

    pub(super) fn hide(&self, answer: &[u8]) -> Result<Vec<u8>, HandlerError> {
        let decoded = Response::decode(answer);
        let mut response = decoded.map_err(|error| HandlerError::Unknown(error.to_string()))?;
        self.hide_symbols(&mut response);
        texts(&mut response).into_iter().for_each(hide_text);
        Ok(response.encode())
    }

    fn hide_symbols(&self, response: &mut Response) {
        let own = &self.identity().restriction;
        let has = |table: u16, name: &str| {
            self.role() >= Role::Reader && own.has_table(table) && own.has_symbol(name)
        };
        let has_id = |id: &u32| {
            self.state().and_then(|all| all.symbol_name(*id)).is_some_and(|it| own.has_symbol(&it))
        };
        let concerns = |Selector { table, symbols, .. }: &mut Selector| {
            symbols.iter_mut().for_each(|ids| ids.retain(has_id));
            own.has_table(*table) && symbols.as_ref().is_none_or(|ids| !ids.is_empty())
        };
        match response {
            Response::Answer(Answer { body: AnswerBody::Summaries(all), .. }) => {
                all.retain(|(table, name, _)| has(*table, name));
            }
            Response::Loads(load) => {
                for partition in &mut load.partitions {
                    partition.symbols.retain(|it| has(it.table, &it.symbol));
                }
                if !own.is_none() {
                    load.partitions.retain(|it| !it.symbols.is_empty());
                }
            }
            Response::Read(ReadAnswer::Find(ids)) => {
                ids.iter_mut().for_each(|id| *id = id.filter(has_id));
            }
            Response::Read(ReadAnswer::Names(names)) => {
                names.iter_mut().for_each(|name| drop(name.take_if(|it| !own.has_symbol(it))));
            }
            Response::Read(ReadAnswer::List { symbols, .. }) => {
                symbols.retain(|(_, name)| own.has_symbol(name));
            }
            Response::Mixtures(all) => all.retain(|it| has_id(&it.symbol)),
            Response::Tables(all) => all.retain(|number| own.has_table(number)),
            Response::Clients(all) => *all = Clients::default(),
            Response::Deletions(known) => known.list.retain_mut(|(_, it)| concerns(it)),
            Response::DeletionsAfter(all) => all.retain_mut(|(_, it)| {
                let is_own = it
                    .selector
                    .symbols
                    .as_ref()
                    .map_or(own.symbols.is_none(), |ids| ids.iter().all(has_id));
                if !is_own && it.ticks > 0 {
                    it.ticks = UNCOUNTED;
                }
                concerns(&mut it.selector)
            }),
            Response::ProducerNames(all) => {
                all.retain(|it| self.rival(it.writer.producer).is_none())
            }
            Response::Writers(all) => all.retain(|it| {
                matches!(it.scope, Scope::Lease(_)) || self.rival(it.producer).is_none()
            }),
            _ => {}
        }
    }
}

/// Replaces a text that a plugin may have written.
pub(crate) fn hide_text(text: &mut String) {
    if !text.is_empty() {
        *text = "hidden from this identity".into();
    }
}

/// The texts of an answer that a plugin may have written.
fn texts(response: &mut Response) -> Vec<&mut String> {
    match response {
        Response::Status(status) => {
            status.plugins.iter_mut().map(|it| &mut it.last_error).collect()
        }
        Response::Plugins(list) => {
            let all = list.plugins.iter_mut();
            all.flat_map(|it| it.deploy_error.iter_mut().chain([&mut it.status.last_error]))
                .collect()
        }
        Response::Jobs(report) => {
            let all = report.jobs.iter_mut();
            all.flat_map(|job| [&mut job.purpose, &mut job.reason, &mut job.error]).collect()
        }
        Response::Outlook(outlook) => vec![&mut outlook.suspended, &mut outlook.undecided],
        // The observer hides the rest of a report before it draws conclusions from it.
        Response::Snapshot(SnapshotAnswer::List(list))
        | Response::Report { snapshots: list, .. } => {
            let restores = list.restores.iter_mut().map(|it| &mut it.error);
            list.snapshots.iter_mut().map(|it| &mut it.error).chain(restores).collect()
        }
        _ => Vec::new(),
    }
}
