//! Which names a plugin may look up.

/// Lookups that a plugin may make.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnsGrant(String);

impl DnsGrant {
    /// Whether the grant allows a name.
    pub fn allows(&self, name: &str) -> bool {
        self.0 == name
    }
}

impl core::str::FromStr for DnsGrant {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Ok(Self(text.into()))
    }
}

impl core::fmt::Display for DnsGrant {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str(&self.0)
    }
}
