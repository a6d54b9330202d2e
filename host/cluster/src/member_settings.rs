//! The weight and the zone of a member. Its node gives them when it joins, and operators change
//! them later. A node that joins again keeps what an operator has changed, unless its configuration
//! names another value.
//!
//! The log does not say who has set a value. So a node remembers what it gave itself: if the log
//! has another value, an operator has changed it.

use zepto_core::limits::WEIGHT_DEFAULT;

/// The weight and the zone of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberSettings {
    /// Weight of its share; 100 is the default.
    pub weight: u16,
    /// Failure zone; empty when it has none.
    pub zone: String,
}

impl Default for MemberSettings {
    fn default() -> Self {
        Self { weight: WEIGHT_DEFAULT, zone: String::new() }
    }
}

/// What a node knows about its own weight and zone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sources {
    /// The weight in its configuration.
    pub weight: Option<u16>,
    /// The zone in its configuration.
    pub zone: Option<String>,
    /// The zone that discovery has found.
    pub found_zone: Option<String>,
    /// What the node gave itself when it last joined; `None` if its data directory is new.
    pub last: Option<MemberSettings>,
}

impl Sources {
    /// What the node gives itself.
    pub fn own(&self) -> MemberSettings {
        MemberSettings {
            weight: self.weight.unwrap_or(WEIGHT_DEFAULT),
            zone: self.zone.clone().or_else(|| self.found_zone.clone()).unwrap_or_default(),
        }
    }

    /// What the node joins with. `now` is what the log has, if the node is a member already.
    pub fn to_join(&self, now: Option<&MemberSettings>) -> MemberSettings {
        let mut settings = self.own();
        let Some(now) = now else { return settings };
        let last = self.last.as_ref();
        if self.weight.is_none() && last.is_none_or(|last| last.weight != now.weight) {
            settings.weight = now.weight;
        }
        // A node with a new data directory may be at another place than the one before it.
        let is_changed = last.map_or(self.found_zone.is_none(), |last| last.zone != now.zone);
        if self.zone.is_none() && is_changed {
            settings.zone.clone_from(&now.zone);
        }
        settings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(weight: u16, zone: &str) -> MemberSettings {
        MemberSettings { weight, zone: zone.into() }
    }

    fn found(zone: &str, last: Option<MemberSettings>) -> Sources {
        Sources { found_zone: Some(zone.into()), last, ..Sources::default() }
    }

    #[test]
    fn operator_has_priority_over_discovery() {
        let again = found("eu-1a", Some(settings(100, "eu-1a")));
        assert_eq!(again.to_join(None), settings(100, "eu-1a"));
        assert_eq!(again.to_join(Some(&settings(200, "rack-2"))), settings(200, "rack-2"));
        assert_eq!(
            again.to_join(Some(&settings(100, ""))),
            settings(100, ""),
            "no zone is a choice"
        );
    }

    #[test]
    fn configuration_has_priority_over_operator() {
        let named = Sources { weight: Some(100), zone: Some("a".into()), ..found("eu-1a", None) };
        for last in [None, Some(settings(100, "a")), Some(settings(50, "b"))] {
            let named = Sources { last, ..named.clone() };
            assert_eq!(named.to_join(Some(&settings(200, "rack-2"))), settings(100, "a"));
        }
    }

    #[test]
    fn value_of_the_node_itself_is_replaced() {
        let moved = found("eu-1b", Some(settings(100, "eu-1a")));
        assert_eq!(moved.to_join(Some(&settings(100, "eu-1a"))), settings(100, "eu-1b"));
        // The configuration named 200 and a zone, and names nothing now.
        let dropped = Sources { last: Some(settings(200, "a")), ..Sources::default() };
        assert_eq!(dropped.to_join(Some(&settings(200, "a"))), settings(100, ""));
    }

    #[test]
    fn new_data_directory_keeps_what_discovery_does_not_know() {
        let now = settings(200, "eu-1a");
        assert_eq!(found("eu-1b", None).to_join(Some(&now)), settings(200, "eu-1b"));
        assert_eq!(Sources::default().to_join(Some(&now)), now);
    }
}
