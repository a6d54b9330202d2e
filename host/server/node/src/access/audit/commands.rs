//! The lines before and after a command.

use super::Audit;
use crate::access::Caller;
use crate::service::refusal::refused;
use core::fmt::Write as _;
use serde_json::{Value, json};
use zepto_cluster::topology::deletions::UNCOUNTED;
use zepto_cluster::topology::writers::{Scope, WriterStep};
use zepto_core::Refusal;
use zepto_protocol::message::{DeployRequest, Operation, Request, Response, Role, SnapshotRequest};
use zepto_protocol::real::random;
use zepto_rpc::HandlerError;

/// Bytes of the arguments of a command. The names of one deletion fit.
const ARGUMENT_BYTES: usize = 1 << 20;

/// A command whose start is in the audit log, and whose outcome is not yet.
pub(in crate::access) struct Begun<'a> {
    audit: &'a Audit,
    /// The fields of the line about the outcome; `None` once that line is sent.
    line: Option<Value>,
    /// The ticks of a deletion, if its request tells them.
    counted: Option<u64>,
}

impl Begun<'_> {
    pub async fn end(mut self, answer: &Result<Vec<u8>, HandlerError>) {
        let mut line = self.line.take().unwrap_or_default();
        let (outcome, key, value) = match answer.as_deref().map(Response::decode) {
            Ok(Ok(Response::Operated { index })) => ("done", "index", json!(index)),
            // The answer to a deletion below a cut has no count; its client has counted.
            Ok(Ok(Response::Deleted(deleted))) => {
                let ticks = self.counted.unwrap_or(deleted.ticks);
                line["ticks"] = json!(Some(ticks).filter(|ticks| *ticks != UNCOUNTED));
                ("done", "index", Value::Null)
            }
            Ok(_) => ("done", "index", Value::Null),
            Err(HandlerError::Refused(_, why)) => ("refused", "why", json!(why)),
            Err(HandlerError::Unknown(why)) => ("unknown", "why", json!(why)),
        };
        line["outcome"] = json!(outcome);
        line[key] = value;
        self.audit.sync("outcome", line).await;
    }
}

/// Logs the outcome as unknown if the request is dropped by a disconnect or a timeout.
impl Drop for Begun<'_> {
    fn drop(&mut self) {
        if let Some(mut line) = self.line.take() {
            line["outcome"] = json!("unknown");
            self.audit.note("outcome", line);
        }
    }
}

impl Caller {
    /// Logs a request that changes something. If the line cannot be written, only an admin's
    /// request or a recovery proceeds: a full disk must not keep anybody from making room on it.
    pub(in crate::access) async fn note_command(
        &self,
        request: &Request,
    ) -> Result<Option<Begun<'_>>, HandlerError> {
        let Some((name, arguments)) = self.command(request) else { return Ok(None) };
        let audit = &self.access.audit;
        let line = self.line(json!({ "id": format!("{:016x}", random()), "request": name }));
        let mut first = line.clone();
        let counted = match request {
            Request::DeleteBelow(deletion) => Some(deletion.ticks),
            _ => None,
        };
        let begun = Begun { audit, line: Some(line), counted };
        let mut text = arguments.to_string();
        let is_long = text.len() > ARGUMENT_BYTES;
        text.truncate(text.floor_char_boundary(ARGUMENT_BYTES));
        first["arguments"] = if is_long { json!(text) } else { arguments };
        let recovers = matches!(
            request,
            Request::DecideAlone { .. } | Request::Operate(Operation::Recover { .. })
        );
        if audit.sync("command", first).await || recovers || self.role() >= Role::Admin {
            return Ok(Some(begun));
        }
        let why = audit.problem().unwrap_or_else(|| "the audit log is too slow".into());
        let refusal =
            refused(Refusal::LimitReached, &format!("{why}; ask another node, or an admin"));
        begun.end(&Err(refusal.clone())).await;
        Err(refusal)
    }

    /// The name that a writer holds, if any.
    fn producer_name(&self, holder: u64) -> Option<String> {
        self.state()?.with_topology(|all| match &all.writers.get(holder)?.0.scope {
            Scope::Name(name) => Some(name.clone()),
            Scope::Lease(_) => None,
        })
    }

    /// The name and the arguments of a request that changes something.
    fn command(&self, request: &Request) -> Option<(String, Value)> {
        let arguments = match request {
            Request::Writer(holder, WriterStep::End) => {
                let name = self.producer_name(*holder)?;
                return Some(("forget-producer".into(), json!({ "name": name })));
            }
            Request::Writer(holder, WriterStep::HandOver { identity }) => {
                let arguments = json!({ "name": self.producer_name(*holder)?, "to": identity });
                return Some(("hand-over-producer".into(), arguments));
            }
            Request::Snapshot(SnapshotRequest::MayRestore { name, path, .. }) => {
                return Some(("snapshot-restore".into(), json!({ "name": name, "path": path })));
            }
            _ if !request.is_command() => return None,
            // An upload is not logged: only the deploy that follows changes a plugin.
            Request::Deploy(DeployRequest::Upload { .. }) => return None,
            Request::DeleteBelow(deletion) => {
                let of = &deletion.selector;
                let name = |id: &u32| self.state()?.symbol_name(*id);
                let kinds = of
                    .is_narrow()
                    .then(|| Vec::from_iter((0..=255).filter(|it| of.kinds.contains(*it))));
                let arguments = json!({
                    "table": of.table,
                    "all_symbols": of.symbols.is_none(),
                    "symbols": Vec::from_iter(of.named().iter().map(name)),
                    "range": { "from_ns": of.first_ns, "to_ns": of.last_ns.saturating_add(1) },
                    "kinds": kinds,
                    "sequence": of.single.map(|tick| tick.sequence),
                });
                return Some(("delete".into(), arguments));
            }
            _ => fields(serde_json::to_value(request).unwrap_or_default()),
        };
        Some((name_of(request), arguments))
    }
}

/// Strips the enum variants around a serialized request, which leaves its fields.
fn fields(mut value: Value) -> Value {
    match value.as_object_mut().map(|all| all.iter_mut().next()) {
        Some(Some((variant, inner))) if variant.starts_with(char::is_uppercase) => {
            fields(inner.take())
        }
        Some(_) => value,
        None => json!({}),
    }
}

/// The name of a request, from those of its variants: such as `drain`, or `snapshot-delete`.
pub(in crate::access) fn name_of(request: &Request) -> String {
    match request {
        Request::Operate(inner) => variant(inner),
        Request::Snapshot(inner) => format!("snapshot-{}", variant(inner)),
        Request::History(inner) => format!("history-{}", variant(inner)),
        Request::Plugin(inner) => format!("plugin-{}", variant(inner)),
        Request::Deploy(inner) => format!("deploy-{}", variant(inner)),
        Request::Read(inner) | Request::ReadAt(_, inner) => format!("read-{}", variant(inner)),
        Request::DeleteBelow(_) => "delete".into(),
        // A query or export of one symbol begins with this request.
        Request::Gaps { series: Some(_) } => "query".into(),
        Request::Whoami(role) => format!("act-as-{role}"),
        other => variant(other),
    }
}

fn variant(value: &impl core::fmt::Debug) -> String {
    /// Ends the formatting after the first word: the fields may have megabytes.
    struct FirstWord(String);
    impl core::fmt::Write for FirstWord {
        fn write_str(&mut self, word: &str) -> core::fmt::Result {
            for (at, letter) in word.char_indices() {
                self.0.extend((at > 0 && letter.is_uppercase()).then_some('-'));
                self.0.push(letter.to_ascii_lowercase());
            }
            Err(core::fmt::Error)
        }
    }
    let mut word = FirstWord(String::new());
    write!(word, "{value:?}").map_or(word.0, |()| String::new())
}
