//! Discovery: reports the nodes of its configuration, and then those that a server names.

use serde_json::Value;
use zepto_sdk::{
    About, Error, Host, Node, Open, Plugin, Request, Response, Status, Token, capability,
};

const ASK_TIMER: u64 = 1;
const SECOND: u64 = 1_000_000_000;

struct Discovery {
    url: Option<String>,
    /// Id, host and port of each node.
    nodes: Vec<(String, String, u16)>,
    revision: u64,
    request: Option<Token>,
}

fn read_nodes(list: &Value) -> Result<Vec<(String, String, u16)>, Error> {
    let node = |one: &Value| {
        let port = one["port"].as_u64()?.try_into().ok()?;
        Some((one["id"].as_str()?.to_owned(), one["host"].as_str()?.to_owned(), port))
    };
    let nodes = list.as_array().and_then(|list| list.iter().map(node).collect());
    nodes.ok_or_else(|| Error::invalid("nodes must be a list, each with id, host and port"))
}

impl Discovery {
    fn read(json: &str) -> Result<Self, Error> {
        let config = if json.is_empty() { "{}" } else { json };
        let config: Value =
            serde_json::from_str(config).map_err(|error| Error::invalid(error.to_string()))?;
        let url = serde_json::from_value(config["url"].clone())
            .map_err(|_| Error::invalid("url must be a text"))?;
        let nodes = config.get("nodes").map(read_nodes).transpose()?.unwrap_or_default();
        Ok(Self { url, nodes, revision: 0, request: None })
    }
}

impl Plugin for Discovery {
    const ABOUT: About = About::discovery(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION"), "me")
        .uses(capability::HTTP);

    fn open(_: &Host, open: &Open<'_>) -> Result<Self, Error> {
        Self::read(open.config)
    }

    /// Replaces the settings, if all of the new ones are valid.
    fn config(&mut self, host: &Host, json: &str) -> Result<(), Error> {
        let Self { url, nodes, .. } = Self::read(json)?;
        (self.url, self.nodes) = (url, nodes);
        host.clear_timer(ASK_TIMER);
        if let Some(request) = self.request.take() {
            host.cancel(request);
        }
        self.start(host)
    }

    fn start(&mut self, host: &Host) -> Result<(), Error> {
        if self.url.is_none() {
            return self.resync(host);
        }
        host.set_timer(ASK_TIMER, 1, 10 * SECOND)?;
        if self.nodes.is_empty() { Ok(()) } else { self.resync(host) }
    }

    fn resync(&mut self, host: &Host) -> Result<(), Error> {
        self.revision += 1;
        let nodes = self.nodes.iter();
        let nodes = nodes.map(|(id, host, port)| Node { id, host, port: *port, ..Node::default() });
        host.emit_all(self.revision, &nodes.collect::<Vec<_>>())
    }

    /// The answer arrives later, at [`Self::http`].
    fn timer(&mut self, host: &Host, _: u64) -> Result<(), Error> {
        let Some(url) = &self.url else { return Ok(()) };
        let request = Request { method: "GET", url, timeout_ms: 5000, ..Request::default() };
        self.request = Some(host.http(&request)?);
        Ok(())
    }

    fn http(&mut self, host: &Host, _: Token, _: Status, answer: &Response) -> Result<(), Error> {
        zepto_sdk::check_response(answer)?;
        let body = serde_json::from_slice::<Value>(answer.body).ok();
        let body = body.ok_or_else(|| Error::new(Status::Io, "the server gives no list"))?;
        self.nodes = read_nodes(&body["nodes"])?;
        self.resync(host)
    }
}

zepto_sdk::export!(Discovery);
