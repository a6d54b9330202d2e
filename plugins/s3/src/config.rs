//! The configuration, as the node's preset writes it.

use serde::Deserialize;

/// Sizes of a part that S3 takes, and the default, in MiB.
const PART_MIB: core::ops::RangeInclusive<u64> = 5..=5120;
const PART_MIB_DEFAULT: u64 = 8;
/// Begins the names of all kinds of encryption that have a key in KMS.
const KMS: &str = "aws:kms";

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The URL of the bucket and the prefix.
    pub url: String,
    part_mib: Option<u64>,
    storage_class: Option<String>,
    encryption: Option<String>,
    kms_key: Option<String>,
}

impl Config {
    pub fn parse(json: &str) -> Result<Self, String> {
        let wrong = |why: &str| format!("configuration: {why}");
        let mut config: Self = serde_json::from_str(json).map_err(|error| {
            wrong(&format!(r#"{error}; write {{"url": "https://host/bucket/prefix/"}}"#))
        })?;
        if config.part_mib.is_some_and(|mib| !PART_MIB.contains(&mib)) {
            let (least, most) = PART_MIB.into_inner();
            return Err(wrong(&format!("part_mib is {least} to {most}")));
        }
        if config.kms_key.is_some() && !config.encryption.get_or_insert(KMS.into()).starts_with(KMS)
        {
            return Err(wrong("kms_key needs the encryption aws:kms or aws:kms:dsse"));
        }
        let is_word = |text: &str| !text.is_empty() && text.bytes().all(|c| c.is_ascii_graphic());
        if !config.storing().iter().all(|(_, value)| is_word(value)) {
            return Err(wrong("storage_class, encryption and kms_key are one word of ASCII each"));
        }
        Ok(config)
    }

    pub fn part_bytes(&self) -> u64 {
        self.part_mib.unwrap_or(PART_MIB_DEFAULT) << 20
    }

    /// The headers that say how an object is stored.
    pub fn storing(&self) -> Vec<(&str, &str)> {
        let all = [
            ("x-amz-storage-class", &self.storage_class),
            ("x-amz-server-side-encryption", &self.encryption),
            ("x-amz-server-side-encryption-aws-kms-key-id", &self.kms_key),
        ];
        all.into_iter().filter_map(|(name, value)| Some((name, value.as_deref()?))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn impossible_values_are_refused() {
        for (more, words) in [
            (r#""part_mib": 4"#, "5 to 5120"),
            (r#""storage_class": "a\nb""#, "one word"),
            (r#""encryption": "AES256", "kms_key": "k""#, "kms_key needs"),
        ] {
            let error = Config::parse(&format!(r#"{{"url": "u", {more}}}"#)).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
    }
}
