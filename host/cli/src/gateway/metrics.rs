//! The metrics of a gateway. They need no login, so they name no symbol and no identity.

use core::fmt;

use axum::http::StatusCode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

use super::Gateway;
use super::routes::Route;

/// What a gateway counts.
#[derive(Default)]
pub(super) struct Metrics {
    responses: Family<[(&'static str, String); 2], Counter>,
    /// Responses that have failed after their status was sent.
    pub broken: Counter,
    /// Ticks of the writes that have succeeded.
    pub written: Counter,
}

impl Metrics {
    pub(super) fn count(&self, route: &Route, status: StatusCode) {
        let labels = [("route", route.name.into()), ("status", status.as_str().into())];
        self.responses.get_or_create(&labels).inc();
    }
}

impl Gateway {
    /// The metrics as OpenMetrics.
    pub(super) fn metrics_page(&self) -> Result<String, fmt::Error> {
        let Metrics { responses, broken, written } = &self.metrics;
        let mut registry = Registry::with_prefix("zepto_gateway");
        registry.register("responses", "Responses, by route and status", responses.clone());
        registry.register("broken", "Responses that have failed after status 200", broken.clone());
        registry.register("written_ticks", "Ticks of writes with status 204", written.clone());
        for (name, help, count) in [
            ("queries", "Queries that run", self.requests.used()),
            ("streams", "Streams that are open", self.streams.used()),
            ("writes", "Writes that run", self.writes.used()),
            ("sessions", "Keys that it has a client for", self.sessions.count()),
        ] {
            registry.register(name, help, ConstGauge::new(count as i64));
        }
        let mut page = String::new();
        prometheus_client::encoding::text::encode(&mut page, &registry)?;
        Ok(page)
    }
}
