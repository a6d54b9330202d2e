//! Grants and configuration for the stock plugins, derived from the node's environment where the
//! operator gives none. A preset applies only to the exact content of a stock module; another file
//! with the same name gets nothing.

mod dns;
mod s3;

use crate::config::{Config, ConfigError};
use serde_json::{Map, Value, json};
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use zepto_plugin::config::PluginConfig;
use zepto_plugin::grant::Grant;
use zepto_plugin::stock;
use zepto_rpc::try_addresses;

/// Where Kubernetes mounts the credentials of a pod.
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// Distance between a node's port and its gossip port.
const GOSSIP_PORT_ABOVE: u16 = 1000;

/// The environment that presets depend on.
pub struct Environment<'a> {
    /// Environment variables.
    pub var: &'a dyn Fn(&str) -> Option<String>,
    /// Where Kubernetes mounts the service account.
    pub service_account: PathBuf,
}

impl<'a> Environment<'a> {
    /// The environment of this process.
    pub fn of_process(var: &'a dyn Fn(&str) -> Option<String>) -> Self {
        Self { var, service_account: SERVICE_ACCOUNT.into() }
    }
}

fn invalid(why: impl ToString) -> ConfigError {
    ConfigError::Value { key: "plugins", text: why.to_string() }
}

/// Completes the configuration of the stock plugins.
///
/// # Errors
/// What cannot be derived, and how to configure it.
pub fn apply(config: &mut Config, environment: &Environment<'_>) -> Result<(), ConfigError> {
    let mut plugins = core::mem::take(&mut config.plugins);
    let applied = plugins.iter_mut().try_for_each(|plugin| {
        // The loader reports a file that cannot be read.
        let file = stock::open(&plugin.file).ok();
        let Some(file) = file else { return Ok(()) };
        let asked = plugin.grants.len();
        match stock::which(file.sha256) {
            Some("k8s") => kubernetes(config, plugin, environment)?,
            Some("gossip") => gossip(config, plugin)?,
            Some("dns") => dns::apply(config, plugin)?,
            Some("s3") => s3::apply(plugin, environment)?,
            _ => return Ok(()),
        }
        if plugin.grants.len() > asked {
            // These grants are for this content only, also after a reload.
            plugin.sha256.get_or_insert(file.sha256);
        }
        Ok(())
    });
    config.plugins = plugins;
    applied
}

/// The plugin's configuration as an object, empty if there is none.
fn object(plugin: &PluginConfig) -> Result<Map<String, Value>, ConfigError> {
    match &plugin.config {
        Value::Null => Ok(Map::new()),
        Value::Object(object) => Ok(object.clone()),
        _ => Err(invalid(format!("{}: the configuration must be an object", plugin.called()))),
    }
}

fn grant(plugin: &mut PluginConfig, texts: &[String]) -> Result<(), ConfigError> {
    for text in texts {
        let grant: Grant = text.parse().map_err(invalid)?;
        tracing::info!(plugin = plugin.called(), %grant, "granted to the stock module");
        plugin.grants.push(grant);
    }
    Ok(())
}

fn kubernetes(
    config: &mut Config,
    plugin: &mut PluginConfig,
    environment: &Environment<'_>,
) -> Result<(), ConfigError> {
    let mut own = object(plugin)?;
    let host = (environment.var)("KUBERNETES_SERVICE_HOST").filter(|host| !host.is_empty());
    if let Some(host) = &host {
        let ports = ["KUBERNETES_SERVICE_PORT_HTTPS", "KUBERNETES_SERVICE_PORT"];
        let port = ports.iter().find_map(|name| (environment.var)(name));
        let port: u16 = port.and_then(|port| port.parse().ok()).unwrap_or(443);
        let bracketed = if host.contains(':') { format!("[{host}]") } else { host.clone() };
        own.entry("api").or_insert_with(|| json!(format!("https://{bracketed}:{port}")));
        listen_towards(config, host, port)?;
    }
    if !own.contains_key("namespace") {
        let path = environment.service_account.join("namespace");
        let read = std::fs::read_to_string(&path);
        let read = read.map_err(|error| not_in_a_pod(&path, &error.to_string()))?;
        own.insert("namespace".into(), json!(read.trim()));
    }
    if !own.contains_key("service") {
        let service = service_of(&config.node_id).ok_or_else(|| {
            invalid(format!(
                "the pod {:?} has no ordinal, so its service is not known; give --plugin-config \
                 {}='{{\"service\": \"NAME\"}}'",
                config.node_id,
                plugin.called()
            ))
        })?;
        own.insert("service".into(), json!(service));
    }
    let Some(api) = own.get("api").and_then(Value::as_str).map(str::to_owned) else {
        return Err(not_in_a_pod(Path::new("KUBERNETES_SERVICE_HOST"), "not set"));
    };
    let namespace = own.get("namespace").and_then(Value::as_str).unwrap_or_default().to_owned();
    plugin.config = Value::Object(own);
    if !plugin.grants.is_empty() {
        return Ok(());
    }
    let files = environment.service_account.display();
    grant(
        plugin,
        &[
            format!(
                "http=GET {api}/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices;\
                 ca={files}/ca.crt"
            ),
            format!("http=GET {api}/api/v1/namespaces/{namespace}/endpoints;ca={files}/ca.crt"),
            format!("secret=token=file:{files}/token@{api}"),
        ],
    )
}

fn not_in_a_pod(what: &Path, why: &str) -> ConfigError {
    invalid(format!(
        "k8s: {}: {why}; outside a pod, configure the API server: --plugin-config \
         k8s='{{\"api\": \"https://HOST:443\", \"namespace\": ..., \"service\": ...}}' and --grant \
         k8s:http=... (zepto-host run --help)",
        what.display()
    ))
}

/// The service of a pod in a stateful set: the pod's name without the ordinal.
fn service_of(pod: &str) -> Option<&str> {
    let (service, ordinal) = pod.rsplit_once('-')?;
    let is_ordinal = !ordinal.is_empty() && ordinal.bytes().all(|b| b.is_ascii_digit());
    (is_ordinal && !service.is_empty()).then_some(service)
}

/// Unless configured otherwise, a node in a pod listens on its address towards the API server.
fn listen_towards(config: &mut Config, host: &str, port: u16) -> Result<(), ConfigError> {
    let default = Config::default().listen;
    // A host name is neither the default nor a wildcard.
    let Ok(listen) = config.listen.parse::<SocketAddr>() else { return Ok(()) };
    let is_open = listen.ip().is_unspecified();
    if config.listen != default && !(is_open && config.advertise.is_empty()) {
        return Ok(());
    }
    let local = local_towards(host, port);
    let local =
        local.map_err(|error| invalid(format!("k8s: no route to {host}:{port}: {error}")))?;
    if is_open {
        check_family(listen, local)?;
        config.advertise = SocketAddr::new(local, 0).to_string();
        tracing::info!(advertise = config.advertise, "the address towards the API server");
    } else {
        config.listen = SocketAddr::new(local, listen.port()).to_string();
        tracing::info!(listen = config.listen, "the address towards the API server");
    }
    Ok(())
}

/// Checks that other nodes can connect to the pod's address. 0.0.0.0 is for IPv4 alone.
fn check_family(listen: SocketAddr, own: IpAddr) -> Result<(), ConfigError> {
    if listen.is_ipv6() || own.is_ipv4() {
        return Ok(());
    }
    let text = format!(
        "{listen} takes only IPv4, and the address of this pod is {own}; give --listen [::]:{} for \
         both, and likewise for --admin",
        listen.port()
    );
    Err(ConfigError::Value { key: "listen", text })
}

/// The local address that is used to reach a host. Nothing is sent.
fn local_towards(host: &str, port: u16) -> std::io::Result<IpAddr> {
    try_addresses((host, port), std::io::Error::other, |address| {
        let any: IpAddr = if address.is_ipv4() { [0; 4].into() } else { [0u16; 8].into() };
        let socket = UdpSocket::bind((any, 0))?;
        socket.connect(address)?;
        Ok(socket.local_addr()?.ip())
    })
}

fn gossip(config: &Config, plugin: &mut PluginConfig) -> Result<(), ConfigError> {
    let mut own = object(plugin)?;
    if !own.contains_key("bind") {
        let listen: SocketAddr = resolve(&config.listen)?;
        if listen.port() == 0 {
            return Err(invalid(
                "gossip: the node's port is only known after the start, so give the gossip's: \
                 --plugin-config gossip='{\"bind\": \"127.0.0.1:7946\"}'",
            ));
        }
        own.insert("bind".into(), json!(gossip_address(listen).to_string()));
    }
    if !own.contains_key("seeds") {
        let seeds = config.seeds.iter().map(|seed| resolve(seed).map(gossip_address));
        let seeds = seeds.map(|seed| seed.map(|seed| json!(seed.to_string())));
        own.insert("seeds".into(), Value::Array(seeds.collect::<Result<_, _>>()?));
    }
    let bind = own.get("bind").and_then(Value::as_str).unwrap_or_default().to_owned();
    plugin.config = Value::Object(own);
    if !plugin.grants.is_empty() {
        return Ok(());
    }
    let udp = format!("udp=bind {bind} peers 0.0.0.0/0,::/0");
    grant(plugin, &[udp, "random".into(), "kv".into(), "metric".into()])
}

/// The gossip address of a node, at a fixed distance from the node's port.
fn gossip_address(node: SocketAddr) -> SocketAddr {
    let port = node.port();
    let port = port.checked_add(GOSSIP_PORT_ABOVE).unwrap_or_else(|| port - GOSSIP_PORT_ABOVE);
    SocketAddr::new(node.ip(), port)
}

fn resolve(address: &str) -> Result<SocketAddr, ConfigError> {
    try_addresses(address, |text| invalid(format!("gossip: {address}: {text}")), Ok)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(plugin: &str, node_id: &str) -> Config {
        let plugins = vec![PluginConfig::of(String::new(), plugin.into())];
        Config { node_id: node_id.into(), plugins, ..Config::default() }
    }

    /// Applies the presets in a pod whose API server is this machine.
    fn in_a_pod(config: &mut Config) -> Result<(), ConfigError> {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("namespace"), "trading\n").unwrap();
        let var = |name: &str| match name {
            "KUBERNETES_SERVICE_HOST" => Some("127.0.0.1".to_owned()),
            "KUBERNETES_SERVICE_PORT" => Some("6443".to_owned()),
            _ => None,
        };
        apply(config, &Environment { var: &var, service_account: directory.path().into() })
    }

    #[test]
    fn k8s_module_is_configured_from_pod() {
        let mut config = config("k8s.wasm", "zepto-0");
        in_a_pod(&mut config).unwrap();
        let plugin = &config.plugins[0];
        let own = json!({
            "api": "https://127.0.0.1:6443", "namespace": "trading", "service": "zepto",
        });
        assert_eq!(plugin.config, own);
        assert_eq!(plugin.grants.len(), 3);
        assert_eq!(plugin.sha256.and_then(stock::which), Some("k8s"), "for this content alone");
        let first = plugin.grants[0].to_string();
        assert!(
            first.starts_with(
                "http=GET https://127.0.0.1:6443/apis/discovery.k8s.io/v1/namespaces/trading/\
                 endpointslices;ca="
            ),
            "{first}"
        );
        assert_eq!(config.listen, "127.0.0.1:9000");
    }

    #[test]
    fn explicit_configuration_takes_precedence() {
        let mut config = config("k8s.wasm", "pod");
        config.listen = "127.0.0.1:9100".into();
        config.plugins[0].config = json!({"service": "other", "port": "data"});
        config.plugins[0].grants = vec![Grant::Metric];
        in_a_pod(&mut config).unwrap();
        assert_eq!(config.plugins[0].config["service"], "other");
        assert_eq!(config.plugins[0].config["port"], "data");
        assert_eq!(config.plugins[0].grants, [Grant::Metric]);
        assert_eq!(config.plugins[0].sha256, None, "nothing was granted here");
        assert_eq!(config.listen, "127.0.0.1:9100");
    }

    #[test]
    fn pod_address_has_the_family_of_the_listener() {
        let of_pod = |host: &'static str, listen: &str| {
            let mut config = config("k8s.wasm", "zepto-0");
            config.listen = listen.into();
            config.plugins[0].config = json!({"namespace": "trading"});
            let var = |name: &str| (name == "KUBERNETES_SERVICE_HOST").then(|| host.to_owned());
            apply(&mut config, &Environment { var: &var, service_account: "/nowhere".into() })?;
            Ok::<_, ConfigError>(config.advertise)
        };
        assert_eq!(of_pod("::1", "[::]:9000").unwrap(), "[::1]:0");
        assert_eq!(of_pod("127.0.0.1", "[::]:9000").unwrap(), "127.0.0.1:0");
        assert_eq!(of_pod("127.0.0.1", "0.0.0.0:9000").unwrap(), "127.0.0.1:0");
        let error = of_pod("::1", "0.0.0.0:9000").unwrap_err().to_string();
        assert!(error.contains("--listen [::]:9000"), "{error}");
    }

    #[test]
    fn missing_value_is_reported_with_advice() {
        let error = in_a_pod(&mut config("k8s.wasm", "pod")).unwrap_err().to_string();
        assert!(error.contains("has no ordinal") && error.contains("--plugin-config"), "{error}");
        let none = |_: &str| None;
        let environment = Environment { var: &none, service_account: "/nowhere".into() };
        let error =
            apply(&mut config("k8s.wasm", "zepto-0"), &environment).unwrap_err().to_string();
        assert!(error.contains("/nowhere/namespace") && error.contains("--grant"), "{error}");
    }

    #[test]
    fn other_module_gets_no_grants() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("k8s.wasm");
        std::fs::write(&path, b"\0asm\x01\0\0\0").unwrap();
        let mut config = config("k8s.wasm", "zepto-0");
        config.plugins[0].file = path;
        in_a_pod(&mut config).unwrap();
        assert!(config.plugins[0].grants.is_empty() && config.plugins[0].config.is_null());
    }

    #[test]
    fn service_name_comes_from_pod_name() {
        assert_eq!(service_of("zepto-0"), Some("zepto"));
        assert_eq!(service_of("my-zepto-12"), Some("my-zepto"));
        for pod in ["zepto", "-0", "zepto-", "zepto-a1"] {
            assert_eq!(service_of(pod), None, "{pod}");
        }
    }

    #[test]
    fn gossip_addresses_come_from_the_node() {
        let mut config = config("gossip.wasm", "a");
        config.seeds = vec!["127.0.0.1:9001".into(), "127.0.0.1:65000".into()];
        apply(&mut config, &Environment::of_process(&|_| None)).unwrap();
        let own = json!({
            "bind": "127.0.0.1:10000", "seeds": ["127.0.0.1:10001", "127.0.0.1:64000"],
        });
        assert_eq!(config.plugins[0].config, own);
        assert_eq!(
            config.plugins[0].grants[0].to_string(),
            "udp=bind 127.0.0.1:10000 peers 0.0.0.0/0,::/0"
        );
        config.plugins[0].config = Value::Null;
        config.listen = "127.0.0.1:0".into();
        let error =
            apply(&mut config, &Environment::of_process(&|_| None)).unwrap_err().to_string();
        assert!(error.contains("\"bind\""), "{error}");
    }
}
