//! Errors as the exceptions of `zepto_client.errors`.

use core::fmt::Display;
use pyo3::{PyErr, import_exception};
use zepto_client::{ClientError, Refusal};

import_exception!(zepto_client.errors, Error);
import_exception!(zepto_client.errors, DeniedError);
import_exception!(zepto_client.errors, ForkError);
import_exception!(zepto_client.errors, InputError);
import_exception!(zepto_client.errors, RefusedError);
import_exception!(zepto_client.errors, TicksGoneError);
import_exception!(zepto_client.errors, UnavailableError);
import_exception!(zepto_client.errors, UnknownOutcomeError);
import_exception!(zepto_client.errors, UnknownSymbolError);
import_exception!(zepto_client.errors, UnsupportedError);

pub(crate) fn of_client(error: ClientError) -> PyErr {
    use ClientError::{Denied, NotReady, Refused, Unknown, Unreachable, Unsupported};
    let text = error.to_string();
    match error {
        Unreachable(_) => UnavailableError::new_err(format!(
            "{text}; check that the address is that of a running node"
        )),
        NotReady(_)
        | Unknown(_)
        | Refused { reason: Refusal::Offline | Refusal::NoLeader | Refusal::NotReady, .. } => {
            UnavailableError::new_err(format!("{text}; status() shows which nodes are missing"))
        }
        Refused { reason: Refusal::UnknownSymbol, text } => {
            UnknownSymbolError::new_err(format!("{text}; symbols() lists the known ones"))
        }
        Refused { reason: Refusal::Malformed, .. } => InputError::new_err(text),
        Refused { .. } => RefusedError::new_err(text),
        Denied(_) => DeniedError::new_err(format!("{text}; check secret_file of connect()")),
        Unsupported(_) => UnsupportedError::new_err(text),
        _ => Error::new_err(text),
    }
}

/// The error of a scan that has its cut.
pub(crate) fn of_scan(error: ClientError) -> PyErr {
    match error {
        ClientError::Failed(text) => TicksGoneError::new_err(format!("{text}, with a new call")),
        error => of_client(error),
    }
}

/// The error of the argument with this name.
pub(crate) fn invalid<E: Display>(argument: &str) -> impl Fn(E) -> PyErr {
    move |why| InputError::new_err(format!("{argument}: {why}"))
}

pub(crate) fn failed(why: impl Display) -> PyErr {
    Error::new_err(why.to_string())
}
