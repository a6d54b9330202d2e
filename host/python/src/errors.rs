//! Errors as the exceptions of `zepto_client.errors`, with their fields.

use core::fmt::Display;
use pyo3::import_exception;
use pyo3::prelude::*;
use zepto_client::{ClientError, Refusal};

import_exception!(zepto_client.errors, Error);
import_exception!(zepto_client.errors, DeniedError);
import_exception!(zepto_client.errors, ForkError);
import_exception!(zepto_client.errors, GapError);
import_exception!(zepto_client.errors, InputError);
import_exception!(zepto_client.errors, RefusedError);
import_exception!(zepto_client.errors, TicksGoneError);
import_exception!(zepto_client.errors, UnavailableError);
import_exception!(zepto_client.errors, UnknownOutcomeError);
import_exception!(zepto_client.errors, UnknownSymbolError);
import_exception!(zepto_client.errors, UnsupportedError);
import_exception!(zepto_client.errors, WriteError);

/// The exception with one of its fields set. Only for threads of Python.
pub(crate) fn with(error: PyErr, field: &str, value: impl for<'py> IntoPyObject<'py>) -> PyErr {
    Python::attach(|py| error.value(py).setattr(field, value)).err().unwrap_or(error)
}

/// Whether the node that is needed does not serve now, and may later.
pub(crate) fn is_unavailable(error: &ClientError) -> bool {
    use ClientError::{NotReady, Refused, Unknown, Unreachable};
    match error {
        Refused { reason, .. } => {
            matches!(reason, Refusal::Offline | Refusal::NoLeader | Refusal::NotReady)
        }
        error => matches!(error, Unreachable(_) | NotReady(_) | Unknown(_)),
    }
}

/// Whether a call should wait for a node that is unavailable or stopping.
pub(crate) fn may_return(error: &ClientError) -> bool {
    is_unavailable(error) || matches!(error, ClientError::Refused { reason: Refusal::Draining, .. })
}

pub(crate) fn of_client(error: ClientError) -> PyErr {
    use ClientError::{Denied, Gap, Refused, Unreachable, Unsupported};
    let text = error.to_string();
    let made = match &error {
        Unreachable(_) => UnavailableError::new_err(format!(
            "{text}; check that the address is that of a running node"
        )),
        error if is_unavailable(error) => {
            UnavailableError::new_err(format!("{text}; status() shows which nodes are missing"))
        }
        Refused { reason: Refusal::UnknownSymbol, text } => {
            UnknownSymbolError::new_err(format!("{text}; symbols() lists the known ones"))
        }
        Refused { reason: Refusal::Malformed, .. } => InputError::new_err(text),
        Refused { .. } => with(RefusedError::new_err(text), "is_transient", error.is_transient()),
        Denied(_) => DeniedError::new_err(format!("{text}; check secret_file of connect()")),
        Gap(_) => {
            GapError::new_err(format!("{text}; connect(allow_gaps=True) gives what there is"))
        }
        Unsupported(_) => UnsupportedError::new_err(text),
        _ => Error::new_err(text),
    };
    match error {
        Refused { reason, .. } => with(made, "reason", reason.to_string()),
        _ => made,
    }
}

/// Like [`of_client`], for reads, where `Failed` means that ticks of the scan's cut are gone.
pub(crate) fn of_scan(error: ClientError) -> PyErr {
    match error {
        ClientError::Failed(text) => TicksGoneError::new_err(format!("{text}, with a new call")),
        error => of_client(error),
    }
}

/// The error of the argument with this name.
pub(crate) fn of_argument(argument: &str, text: String) -> PyErr {
    with(InputError::new_err(text), "argument", argument)
}

/// The same, for a reason that does not name the argument.
pub(crate) fn invalid<E: Display>(argument: &str) -> impl Fn(E) -> PyErr {
    move |why| of_argument(argument, format!("{argument}: {why}"))
}

pub(crate) fn failed(why: impl Display) -> PyErr {
    Error::new_err(why.to_string())
}
