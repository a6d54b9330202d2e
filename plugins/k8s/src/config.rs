//! Reads and checks the configuration, before any request.

use serde::Deserialize;

/// Maximum for all times, ms.
pub(crate) const MS_MAX: u32 = 600_000;
const DAY_S: u32 = 86_400;
/// A complete configuration, for error messages.
const EXAMPLE: &str =
    r#"{"api": "https://10.96.0.1:443", "namespace": "trading", "service": "zepto"}"#;

/// The kind of objects to list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Source {
    /// EndpointSlices, or Endpoints if the cluster has no slices.
    #[default]
    Auto,
    /// `discovery.k8s.io/v1` EndpointSlices.
    EndpointSlices,
    /// Core `v1` Endpoints.
    Endpoints,
}

/// The port of a node.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(untagged, expecting = "a port's name, or its number")]
pub enum Port {
    /// This port, whichever ports the Service has.
    Number(u16),
    /// The port of the Service with this name.
    Name(String),
}

/// The configuration.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The API server, `https://host:port`.
    pub api: String,
    /// The namespace of the Service.
    pub namespace: String,
    /// The Service whose pods are the nodes.
    pub service: String,
    /// The port of the nodes; see [`crate::port::choose`].
    pub port: Option<Port>,
    /// Whether a pod with a host name is reported under its DNS name, which a certificate can have.
    pub names: bool,
    /// The kind of objects to list.
    pub source: Source,
    /// Whether the host adds the token.
    pub token: bool,
    /// Seconds between two full lists.
    pub resync_s: u32,
    /// First and longest pause after a failure, ms.
    pub backoff_ms: [u32; 2],
    /// Timeout for a page of a list, and for the start of a watch, ms.
    pub list_timeout_ms: u32,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            api: String::new(),
            namespace: String::new(),
            service: String::new(),
            port: None,
            names: false,
            source: Source::Auto,
            token: true,
            resync_s: 300,
            backoff_ms: [1_000, 30_000],
            list_timeout_ms: 30_000,
        }
    }
}

impl Config {
    /// Reads and checks a configuration.
    ///
    /// # Errors
    /// The problem, and how to correct it.
    pub fn parse(json: &str) -> Result<Self, String> {
        let json = if json.trim().is_empty() { "{}" } else { json };
        let read = serde_json::from_str::<Self>(json);
        let mut config =
            read.map_err(|error| format!("configuration: {error}; write {EXAMPLE}"))?;
        // The name of a port has at least one letter, so digits alone are a number.
        if let Some(Port::Name(name)) = &config.port
            && let Ok(number) = name.parse()
        {
            config.port = Some(Port::Number(number));
        }
        config.check().map_err(|wrong| format!("configuration: {wrong}"))?;
        let bare = config.api.trim_end_matches('/').len();
        config.api.truncate(bare);
        Ok(config)
    }

    fn check(&self) -> Result<(), String> {
        let given = [
            ("api", &self.api, "https://10.96.0.1:443"),
            ("namespace", &self.namespace, "trading"),
            ("service", &self.service, "zepto"),
        ];
        for (field, value, example) in given {
            if value.is_empty() {
                return Err(format!("{field} is missing; write \"{field}\": {example:?}"));
            }
        }
        let rest = self.api.strip_prefix("https://").or(self.api.strip_prefix("http://"));
        let authority = rest.map(|rest| rest.trim_end_matches('/')).unwrap_or_default();
        if authority.is_empty() || authority.contains(['/', '?', '#', '@', ' ']) {
            return Err(format!("api: {:?} is not https://host:port", self.api));
        }
        for (field, value) in [("namespace", &self.namespace), ("service", &self.service)] {
            if !is_name(value) {
                return Err(format!(
                    "{field}: {value:?} is not a valid Kubernetes name (a-z, 0-9, -)"
                ));
            }
        }
        match &self.port {
            Some(Port::Number(0)) => {
                return Err("port: 0 is not a port; write 9000 or \"rpc\"".into());
            }
            Some(Port::Name(name)) if name.is_empty() => {
                return Err("port: the name is empty; write 9000 or \"rpc\"".into());
            }
            _ => {}
        }
        let [first, longest] = self.backoff_ms;
        if !(10..=longest).contains(&first) || longest > MS_MAX {
            return Err(format!(
                "backoff_ms: [{first}, {longest}] is invalid; write the first and the longest \
                 pause, between 10 and {MS_MAX}"
            ));
        }
        if !(100..=MS_MAX).contains(&self.list_timeout_ms) {
            let ms = self.list_timeout_ms;
            return Err(format!("list_timeout_ms: {ms} is not between 100 and {MS_MAX}"));
        }
        if !(1..=DAY_S).contains(&self.resync_s) {
            return Err(format!("resync_s: {} is not between 1 and {DAY_S}", self.resync_s));
        }
        Ok(())
    }
}

/// Whether a text is a valid name of a namespace or Service. Such a name needs no encoding in a
/// URL.
fn is_name(text: &str) -> bool {
    let plain = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
    text.len() <= 63 && text.bytes().all(plain) && !text.starts_with('-') && !text.ends_with('-')
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIVEN: &str = r#""api": "https://10.96.0.1:443", "namespace": "n", "service": "s""#;

    fn with(more: &str) -> Result<Config, String> {
        Config::parse(&format!("{{{GIVEN}{more}}}"))
    }

    #[test]
    fn optional_fields_have_defaults() {
        let config = with("").unwrap();
        assert_eq!((config.source, config.token, config.resync_s), (Source::Auto, true, 300));
        assert_eq!((config.backoff_ms, config.list_timeout_ms), ([1_000, 30_000], 30_000));
        assert_eq!(config.port, None);
        let more = r#", "source": "endpoints", "port": "rpc", "token": false"#;
        let config = with(more).unwrap();
        assert_eq!((config.source, config.token), (Source::Endpoints, false));
        assert_eq!(config.port, Some(Port::Name("rpc".into())));
        for number in [r#", "port": 9000"#, r#", "port": "9000""#] {
            assert_eq!(with(number).unwrap().port, Some(Port::Number(9000)));
        }
    }

    #[test]
    fn api_may_end_with_slash() {
        let json = r#"{"api": "https://[fd00::1]:6443/", "namespace": "n", "service": "s"}"#;
        assert_eq!(Config::parse(json).unwrap().api, "https://[fd00::1]:6443");
    }

    #[test]
    fn errors_say_how_to_correct_them() {
        for (json, text) in [
            ("", "api is missing; write \"api\": \"https://10.96.0.1:443\""),
            (r#"{"api": "https://a:1"}"#, "namespace is missing; write"),
            (r#"{"api": "https://a:1", "namespace": "n"}"#, "service is missing; write"),
            ("{", "EOF"),
        ] {
            let error = Config::parse(json).unwrap_err();
            assert!(error.starts_with("configuration: ") && error.contains(text), "{error}");
        }
        for (more, text) in [
            (r#", "servce": "x""#, "unknown field `servce`"),
            (r#", "source": "pods""#, "unknown variant `pods`"),
            (r#", "port": []"#, "a port's name, or its number"),
            (r#", "port": 70000"#, "a port's name, or its number"),
            (r#", "port": 0"#, "write 9000 or \"rpc\""),
            (r#", "port": "0""#, "port"),
            (r#", "backoff_ms": [2000, 1000]"#, "the first and the longest"),
            (r#", "backoff_ms": [0, 1000]"#, "the first and the longest"),
            (r#", "list_timeout_ms": 1"#, "list_timeout_ms"),
            (r#", "resync_s": 0"#, "resync_s"),
        ] {
            let error = with(more).err().unwrap_or_else(|| panic!("{more} is accepted"));
            assert!(error.contains(text), "{more}: {error}");
        }
        for api in ["10.96.0.1:443", "https://", "https://a/b", "https://u@a", "ftp://a"] {
            let json = format!(r#"{{"api": "{api}", "namespace": "n", "service": "s"}}"#);
            assert!(Config::parse(&json).unwrap_err().contains("is not https://"), "{api}");
        }
        for name in ["Trading", "a/b", "-a", "a?b", "a b"] {
            let json = format!(r#"{{"api": "https://a", "namespace": "{name}", "service": "s"}}"#);
            assert!(Config::parse(&json).unwrap_err().contains("namespace"), "{name}");
        }
    }
}
