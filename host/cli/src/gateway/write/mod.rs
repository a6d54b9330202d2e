//! `POST /v1/ticks` and the routes of line protocol: checks a whole body, and then feeds it.
//!
//! Invariant: 204 means that all is acknowledged. Status 502 is the only error after which a part
//! may be stored.

mod parts;
mod send;

use axum::body::{Body, Bytes, HttpBody, to_bytes};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use clap::Args;
use tokio::time::timeout;
use zepto_client::message::Role;
use zepto_console::argument::TableArgs;
use zepto_console::format;
use zepto_console::input::InputArgs;

use super::Gateway;
use super::limits::{BODY_BYTES_MAX, BODY_WITHIN, TURN_WITHIN};
use super::notes::Notes;
use super::parameters::Parameters;
use super::problem::Problem;
use super::routes::{Question, WRITE};
use super::sessions::Login;
pub(super) use parts::{Mapping, parse_mapping};

/// The parameters of a write.
#[derive(Args, Clone, Debug)]
pub(super) struct WriteArgs {
    /// Name under which each body is stored exactly once
    #[arg(long, value_name = "NAME", requires = "position")]
    producer: Option<String>,
    /// Number of this body among those of the producer: 1, 2, 3 and so on
    #[arg(long, value_name = "N", requires = "producer")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    position: Option<u64>,
    /// Unit of the times of line protocol [default: ns]
    #[arg(long, value_parser = ["n", "ns", "u", "us", "ms", "s"])]
    precision: Option<String>,
    #[command(flatten)]
    table: TableArgs,
    #[command(flatten)]
    reading: InputArgs,
}

/// The response to a write.
pub(super) async fn answer(
    gateway: &Gateway,
    login: &Login,
    parameters: &Parameters,
    body: Body,
) -> Result<Response, Problem> {
    let args: WriteArgs = parameters.arguments(&WRITE, None)?;
    let session = gateway.sessions.open(login).await?;
    session.client.check_role(Role::Producer).await?;
    let turn = gateway.writes.take(TURN_WITHIN).await?;
    let body = receive(body).await?;
    let mappings = (parameters.route.question == Question::Lines).then(|| gateway.mappings.clone());
    let written = gateway.metrics.written.clone();
    let notes = Notes::default();
    let noted = notes.clone();
    let work = tokio::task::spawn_blocking(move || {
        let parts = match mappings {
            Some(mappings) => parts::of_lines(&session.client, body, &args, &mappings, &noted),
            None => parts::of_file(&session.client, body, &args, &noted),
        }?;
        parts::check_rights(&session, &parts)?;
        let ticks = match args.producer.as_deref().zip(args.position) {
            Some((name, position)) => send::once(&session.client, parts, name, position, &noted),
            None => send::plainly(&session, parts, &noted),
        }?;
        written.inc_by(ticks);
        drop(turn);
        Ok::<_, Problem>(())
    });
    work.await.map_err(send::partly)??;
    Ok(notes.add_to(StatusCode::NO_CONTENT.into_response()))
}

/// The whole body.
async fn receive(body: Body) -> Result<Bytes, Problem> {
    let limit = format::bytes(BODY_BYTES_MAX as u64);
    if body.size_hint().lower() > BODY_BYTES_MAX as u64 {
        return Err(too_large(&format!("has more than {limit}")));
    }
    match timeout(BODY_WITHIN, to_bytes(body, BODY_BYTES_MAX)).await {
        Ok(Ok(bytes)) => Ok(bytes),
        Ok(Err(why)) => Err(too_large(&format!("is broken off, or has more than {limit} ({why})"))),
        Err(_) => {
            let text = format!("the body has not arrived in {} seconds", BODY_WITHIN.as_secs());
            Err(Problem::new(StatusCode::REQUEST_TIMEOUT, text))
        }
    }
}

fn too_large(why: &str) -> Problem {
    let text = format!("the body {why}; send it in parts, or use `zepto-host feed`");
    Problem::new(StatusCode::PAYLOAD_TOO_LARGE, text)
}
