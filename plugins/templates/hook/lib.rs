//! Snapshot hooks: no snapshot in the busy hours, and a message about each complete one.

use serde_json::Value;
use std::ops::Range;
use zepto_sdk::{
    About, Error, Host, Level, Open, Plugin, Request, Response, Snap, Status, Token, Veto,
    capability,
};

const HOUR: u64 = 3_600_000_000_000;

struct Hook {
    busy_hours: Range<u64>,
    url: Option<String>,
}

fn read_hours(busy: &Value) -> Result<Range<u64>, Error> {
    match (busy["from_hour"].as_u64(), busy["until_hour"].as_u64()) {
        (Some(from), Some(until)) if from <= until && until <= 24 => Ok(from..until),
        _ => Err(Error::invalid("busy needs from_hour and a later until_hour, 0 to 24")),
    }
}

impl Hook {
    fn read(json: &str) -> Result<Self, Error> {
        let config = if json.is_empty() { "{}" } else { json };
        let config: Value =
            serde_json::from_str(config).map_err(|error| Error::invalid(error.to_string()))?;
        let busy_hours = config.get("busy").map(read_hours).transpose()?.unwrap_or_default();
        let url = serde_json::from_value(config["url"].clone())
            .map_err(|_| Error::invalid("url must be a text"))?;
        Ok(Self { busy_hours, url })
    }
}

impl Plugin for Hook {
    const ABOUT: About = About::snapshot(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION"), "me")
        .uses(capability::HTTP);

    fn open(_: &Host, open: &Open<'_>) -> Result<Self, Error> {
        Self::read(open.config)
    }

    /// Replaces the settings, if all of the new ones are valid.
    fn config(&mut self, _: &Host, json: &str) -> Result<(), Error> {
        *self = Self::read(json)?;
        Ok(())
    }

    fn start(&mut self, _: &Host) -> Result<(), Error> {
        Ok(())
    }

    fn snapshot_may_begin(&mut self, host: &Host, _: &Snap<'_>) -> Result<(), Veto> {
        let hours = host.moment().wall_ns / HOUR;
        if self.busy_hours.contains(&(hours % 24)) {
            let until = hours - hours % 24 + self.busy_hours.end;
            return Err(Veto::until(until * HOUR, "these are the busy hours"));
        }
        Ok(())
    }

    /// The answer of the server arrives later, at [`Self::http`].
    fn snapshot_done(&mut self, host: &Host, snapshot: &Snap<'_>) -> Result<(), Error> {
        host.log(Level::Info, snapshot.uri);
        let Some(url) = &self.url else { return Ok(()) };
        let (headers, body) = (vec![("content-type", "text/plain")], snapshot.uri.as_bytes());
        host.http(&Request { method: "POST", url, headers, body, ..Request::default() })?;
        Ok(())
    }

    fn http(&mut self, host: &Host, _: Token, _: Status, answer: &Response) -> Result<(), Error> {
        zepto_sdk::check_response(answer)?;
        host.log(Level::Info, "the server has the message");
        Ok(())
    }
}

zepto_sdk::export!(Hook);
