//! The preset of `s3.wasm`: the URL of a bucket, and the grants to upload there.

use super::{Environment, grant, invalid, object};
use crate::config::ConfigError;
use core::time::Duration;
use serde::Deserialize;
use serde_json::{Value, json};
use zepto_core::size::Size;
use zepto_plugin::config::{Limits, PluginConfig};
use zepto_plugin::grant::{SigningGrant, Target};

/// The region of servers that have none.
const DEFAULT_REGION: &str = "us-east-1";

/// What an operator writes.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Bucket {
    bucket: String,
    #[serde(default)]
    prefix: String,
    region: Option<String>,
    endpoint: Option<String>,
    credentials: Option<String>,
    profile: Option<String>,
    role: Option<String>,
    token_file: Option<String>,
    sts_endpoint: Option<String>,
    storage_class: Option<String>,
    encryption: Option<String>,
    kms_key: Option<String>,
    ca: Option<String>,
    part_mib: Option<u32>,
}

/// What is wrong with a [`Bucket`].
#[derive(Debug, thiserror::Error)]
enum BucketError {
    #[error("{0:?} is not the name of a bucket; give only the name, and a folder as \"prefix\"")]
    Name(String),
    #[error("\"prefix\" may have letters, digits and . - _ / = only")]
    Prefix,
    #[error("give the bucket's \"region\", or the \"endpoint\" of a server other than Amazon's")]
    NoRegion,
    #[error(
        "give either \"role\", \"token_file\" and \"sts_endpoint\", or \"credentials\" and \
         \"profile\""
    )]
    RoleAndCredentials,
    #[error("set AWS_SECRET_ACCESS_KEY, too")]
    NoSecretKey,
    #[error(
        "there are no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or name a \
         file like ~/.aws/credentials as \"credentials\", or give the pod a role"
    )]
    NoCredentials,
    #[error("a role needs \"{key}\" or {variables}")]
    IncompleteRole { key: &'static str, variables: String },
}

pub(super) fn apply(
    plugin: &mut PluginConfig,
    environment: &Environment<'_>,
) -> Result<(), ConfigError> {
    let name = plugin.called();
    let own = object(plugin)?;
    if own.contains_key("url") && !plugin.grants.is_empty() {
        return Ok(());
    }
    let wrong = |why: &dyn core::fmt::Display| invalid(format!("{name}: {why}"));
    let bucket: Bucket = serde_json::from_value(Value::Object(own)).map_err(|error| {
        wrong(&format!(
            "{error}; give --plugin-config {name}='{{\"bucket\": \"NAME\", \"region\": \
             \"eu-west-1\"}}'"
        ))
    })?;
    let var = |name: &str| (environment.var)(name).filter(|value| !value.is_empty());
    let (url, region) = bucket.url(&var).map_err(|error| wrong(&error))?;
    let origin = url.parse::<Target>().map_err(|error| wrong(&error))?.origin;
    plugin.config = json!({
        "url": url, "part_mib": bucket.part_mib, "storage_class": bucket.storage_class,
        "encryption": bucket.encryption, "kms_key": bucket.kms_key,
    });
    // Drop unset keys: a deployed build of an earlier version refuses keys that it does not know.
    if let Value::Object(keys) = &mut plugin.config {
        keys.retain(|_, value| !value.is_null());
    }
    if plugin.limits == Limits::default() {
        // Limits that suffice for the longest list of files that fits into a message.
        plugin.limits.memory = Size(64 << 20);
        plugin.limits.event = Duration::from_secs(1);
    }
    if !plugin.grants.is_empty() {
        return Ok(());
    }
    let source = bucket.source(&var, &region).map_err(|error| wrong(&error))?;
    let signing = format!("{region}/s3={source}@{origin}");
    if source != "env" {
        signing
            .parse::<SigningGrant>()
            .map_err(|error| wrong(&error))?
            .read()
            .map_err(|error| wrong(&error))?;
    }
    let ca = bucket.ca.map(|file| format!(";ca={file}")).unwrap_or_default();
    let http = format!("http=HEAD,PUT,POST,DELETE {url}*{ca}");
    grant(plugin, &[http, format!("sigv4={signing}"), "files".into(), "kv".into(), "metric".into()])
}

type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// A configured value, or else that of the first of these variables.
fn given(value: &Option<String>, var: Variables<'_>, names: &[&str]) -> Option<String> {
    value.clone().or_else(|| names.iter().copied().find_map(var))
}

/// The host of one of Amazon's services.
fn amazon(service: &str, region: &str) -> String {
    let domain = match region.split('-').next() {
        Some("cn") => "amazonaws.com.cn",
        Some("eusc") => "amazonaws.eu",
        _ => "amazonaws.com",
    };
    format!("{service}.{region}.{domain}")
}

impl Bucket {
    fn endpoint(&self, var: Variables<'_>) -> Option<String> {
        given(&self.endpoint, var, &["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"])
    }

    /// The URL of the prefix, which ends with a slash, and the region.
    fn url(&self, var: Variables<'_>) -> Result<(String, String), BucketError> {
        let Self { bucket, .. } = self;
        let has_only = |text: &str, more: &str| {
            text.chars().all(|c| c.is_ascii_alphanumeric() || more.contains(c))
        };
        if bucket.is_empty() || !has_only(bucket, ".-_") {
            return Err(BucketError::Name(bucket.clone()));
        }
        if !has_only(&self.prefix, ".-_/=") {
            return Err(BucketError::Prefix);
        }
        let folders = self.prefix.split('/').filter(|folder| !folder.is_empty());
        let prefix: String = folders.map(|folder| folder.replace('=', "%3D") + "/").collect();
        let region = given(&self.region, var, &["AWS_REGION", "AWS_DEFAULT_REGION"]);
        if let Some(endpoint) = self.endpoint(var) {
            let url = format!("{}/{bucket}/{prefix}", endpoint.trim_end_matches('/'));
            return Ok((url, region.unwrap_or_else(|| DEFAULT_REGION.into())));
        }
        let region = region.ok_or(BucketError::NoRegion)?;
        let host = amazon("s3", &region);
        // Amazon's certificates do not cover names with more dots.
        let url = if bucket.contains('.') {
            format!("https://{host}/{bucket}/{prefix}")
        } else {
            format!("https://{bucket}.{host}/{prefix}")
        };
        Ok((url, region))
    }

    /// Where the credentials are, as a grant names it.
    fn source(&self, var: Variables<'_>, region: &str) -> Result<String, BucketError> {
        let is_named = self.credentials.is_some() || self.profile.is_some();
        if self.role.is_some() || self.token_file.is_some() || self.sts_endpoint.is_some() {
            return if is_named {
                Err(BucketError::RoleAndCredentials)
            } else {
                self.role(var, region)
            };
        }
        if !is_named && var("AWS_ACCESS_KEY_ID").is_some() {
            let secret = var("AWS_SECRET_ACCESS_KEY").map(|_| "env".to_owned());
            return secret.ok_or(BucketError::NoSecretKey);
        }
        let at_home = var("HOME").map(|home| format!("{home}/.aws/credentials"));
        let at_home = at_home.filter(|file| std::path::Path::new(file).exists());
        let file = self.credentials.clone().or_else(|| var("AWS_SHARED_CREDENTIALS_FILE"));
        let file = file.or(at_home);
        if !is_named && file.is_none() && var("AWS_ROLE_ARN").is_some() {
            return self.role(var, region);
        }
        let file = file.ok_or(BucketError::NoCredentials)?;
        let profile = self.profile.clone().or_else(|| var("AWS_PROFILE"));
        Ok(format!("file:{file}#{}", profile.as_deref().unwrap_or("default")))
    }

    /// The role, as a grant names it.
    fn role(&self, var: Variables<'_>, region: &str) -> Result<String, BucketError> {
        let needed = |key, names: &[&str], value| {
            let missing = || BucketError::IncompleteRole { key, variables: names.join(" or ") };
            given(value, var, names).ok_or_else(missing)
        };
        let arn = needed("role", &["AWS_ROLE_ARN"], &self.role)?;
        let token = needed("token_file", &["AWS_WEB_IDENTITY_TOKEN_FILE"], &self.token_file)?;
        let names = ["AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"];
        let service = match needed("sts_endpoint", &names, &self.sts_endpoint) {
            // The token for another server must not go to Amazon.
            Err(_) if self.endpoint(var).is_none() => format!("https://{}", amazon("sts", region)),
            service => service?,
        };
        Ok(format!("role:{arn};token={token};sts={service}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The plugin after its preset, with variables such as `A=b`.
    fn preset(config: Value, variables: &[&str]) -> Result<PluginConfig, String> {
        let mut plugin = PluginConfig { config, ..PluginConfig::of("s3".into(), "s3.wasm".into()) };
        let var = |name: &str| {
            let mut pairs = variables.iter().filter_map(|pair| pair.split_once('='));
            pairs.find(|(key, _)| *key == name).map(|(_, value)| value.to_owned())
        };
        apply(&mut plugin, &Environment::of_process(&var)).map_err(|error| error.to_string())?;
        Ok(plugin)
    }

    const KEY: [&str; 3] = ["AWS_ACCESS_KEY_ID=a", "AWS_SECRET_ACCESS_KEY=b", "AWS_REGION=r"];

    #[test]
    fn grants_reach_only_the_prefix() {
        let plugin = preset(json!({"bucket": "ticks", "prefix": "/desk=a//x"}), &KEY).unwrap();
        assert_eq!(plugin.config, json!({"url": "https://ticks.s3.r.amazonaws.com/desk%3Da/x/"}));
        let grants: Vec<String> = plugin.grants.iter().map(ToString::to_string).collect();
        let origin = "https://ticks.s3.r.amazonaws.com:443";
        assert_eq!(grants[0], format!("http=HEAD,PUT,POST,DELETE {origin}/desk%3Da/x/*"));
        assert_eq!(grants[1], format!("sigv4=r/s3=env@{origin}"));
        let url = |config| preset(config, &KEY).unwrap().config["url"].clone();
        assert_eq!(url(json!({"bucket": "a.b"})), "https://s3.r.amazonaws.com/a.b/");
        assert_eq!(url(json!({"bucket": "b", "endpoint": "http://h:1/"})), "http://h:1/b/");
    }

    #[test]
    fn role_of_a_pod_is_used_without_a_key() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "token").unwrap();
        let token = format!("AWS_WEB_IDENTITY_TOKEN_FILE={}", file.path().display());
        let pod = ["AWS_ROLE_ARN=a", &token, "AWS_REGION=cn-1"];
        let grant =
            |all: &[&str]| preset(json!({"bucket": "b"}), all).unwrap().grants[1].to_string();
        let end = "sts.cn-1.amazonaws.com.cn:443@https://b.s3.cn-1.amazonaws.com.cn:443";
        assert!(grant(&pod).ends_with(end), "{}", grant(&pod));
        assert!(grant(&[pod, KEY].concat()).contains("=env@"));
        let error = preset(json!({"bucket": "b", "endpoint": "http://h"}), &pod).unwrap_err();
        assert!(error.contains("needs \"sts_endpoint\""), "{error}");
    }

    #[test]
    fn what_is_missing_is_named() {
        for (config, variables, text) in [
            (Value::Null, &KEY[..], "missing field `bucket`; give --plugin-config s3="),
            (json!({"bucket": "b", "secret": "x"}), &KEY, "unknown field `secret`"),
            (json!({"bucket": "s3://b/x"}), &KEY, "give only the name"),
            (json!({"bucket": "b", "prefix": "a b"}), &KEY, "may have letters"),
            (json!({"bucket": "b", "prefix": "a/.."}), &KEY, "must not have . or .."),
            (json!({"bucket": "b", "endpoint": "h:1"}), &KEY, "h:1/b/"),
            (json!({"bucket": "b", "role": "a"}), &KEY, "needs \"token_file\""),
            (json!({"bucket": "b"}), &KEY[..2], "\"region\""),
            (json!({"bucket": "b"}), &KEY[1..], "there are no credentials"),
            (json!({"bucket": "b", "region": "r"}), &KEY[..1], "AWS_SECRET_ACCESS_KEY, too"),
            (json!({"bucket": "b", "credentials": "/no/keys"}), &KEY, "credentials /no/keys"),
        ] {
            let error = preset(config, variables).unwrap_err();
            assert!(error.contains(text), "{error}");
        }
    }
}
