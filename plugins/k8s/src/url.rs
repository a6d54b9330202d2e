//! The URLs of the requests to the API server.

use crate::config::Config;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// Time after which the server ends a watch, s. It must be shorter than the timeout of the request.
const WATCH_S: u32 = 290;
/// Everything except the characters that are safe in every part of a URL.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The kinds of objects that list the pods behind a Service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `discovery.k8s.io/v1`.
    EndpointSlice,
    /// Core `v1`.
    Endpoints,
}

impl Kind {
    /// The `kind` of an object.
    pub fn object(self) -> &'static str {
        match self {
            Self::EndpointSlice => "EndpointSlice",
            Self::Endpoints => "Endpoints",
        }
    }

    /// The `kind` of a list.
    pub fn list(self) -> &'static str {
        match self {
            Self::EndpointSlice => "EndpointSliceList",
            Self::Endpoints => "EndpointsList",
        }
    }

    /// The resource and its API group, as in a Role.
    pub fn resource(self) -> (&'static str, &'static str) {
        match self {
            Self::EndpointSlice => ("endpointslices", "discovery.k8s.io"),
            Self::Endpoints => ("endpoints", ""),
        }
    }
}

/// The objects of the Service, without the other parts of the query.
fn collection(config: &Config, kind: Kind) -> String {
    let Config { api, namespace, service, .. } = config;
    match kind {
        Kind::EndpointSlice => format!(
            "{api}/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices\
             ?labelSelector=kubernetes.io%2Fservice-name%3D{service}"
        ),
        Kind::Endpoints => format!(
            "{api}/api/v1/namespaces/{namespace}/endpoints\
             ?fieldSelector=metadata.name%3D{service}"
        ),
    }
}

/// A page of a list. `more` is the position where the previous page ended.
pub fn list(config: &Config, kind: Kind, limit: u32, more: &str) -> String {
    let mut url = format!("{}&limit={limit}", collection(config, kind));
    if !more.is_empty() {
        url.push_str("&continue=");
        url.extend(utf8_percent_encode(more, ESCAPED));
    }
    url
}

/// A watch of all changes after a version.
pub fn watch(config: &Config, kind: Kind, version: &str) -> String {
    let mut url = format!(
        "{}&watch=1&allowWatchBookmarks=true&timeoutSeconds={WATCH_S}&resourceVersion=",
        collection(config, kind)
    );
    url.extend(utf8_percent_encode(version, ESCAPED));
    url
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_match_the_kubernetes_api() {
        let json = r#"{"api":"https://10.96.0.1:443","namespace":"trading","service":"zepto"}"#;
        let config = Config::parse(json).unwrap();
        assert_eq!(
            list(&config, Kind::EndpointSlice, 500, ""),
            "https://10.96.0.1:443/apis/discovery.k8s.io/v1/namespaces/trading/endpointslices\
             ?labelSelector=kubernetes.io%2Fservice-name%3Dzepto&limit=500"
        );
        assert_eq!(
            list(&config, Kind::Endpoints, 50, "a+/=&%\u{e9}"),
            "https://10.96.0.1:443/api/v1/namespaces/trading/endpoints\
             ?fieldSelector=metadata.name%3Dzepto&limit=50&continue=a%2B%2F%3D%26%25%C3%A9"
        );
        assert_eq!(
            watch(&config, Kind::EndpointSlice, "1 2"),
            "https://10.96.0.1:443/apis/discovery.k8s.io/v1/namespaces/trading/endpointslices\
             ?labelSelector=kubernetes.io%2Fservice-name%3Dzepto\
             &watch=1&allowWatchBookmarks=true&timeoutSeconds=290&resourceVersion=1%202"
        );
    }
}
