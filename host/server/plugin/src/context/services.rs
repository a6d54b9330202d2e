//! Calls that use a service of the host: clocks, random numbers, timers, requests, lookups,
//! sockets, values, partitions.

use super::Context;
use super::effect::Effect;
use crate::dns::Lookup;
use crate::grant::Target;
use crate::http;
use core::str;
use std::net::SocketAddr;
use zepto_abi::plugin::{
    CAP_DNS, CAP_FILES, CAP_HTTP, CAP_KV, CAP_RANDOM, CAP_UDP, CLOCK_MONO, CLOCK_WALL, FUNCTIONS,
    HOST_BYTES, INFO_FEATURES, INFO_LAST_ERROR, INFO_NODE_ID, KIND_MIGRATION, PluginStatus,
    TOKEN_BIT,
};
use zepto_core::limits::{
    PLUGIN_HTTP_MAX, PLUGIN_RANDOM_BYTES_MAX, PLUGIN_TIMER_DELAY_MS_MIN,
    PLUGIN_TIMER_PERIOD_MS_MIN, PLUGIN_TIMERS_MAX, PLUGIN_UDP_BYTES_MAX, PLUGIN_UDP_SOCKETS_MAX,
};
use zepto_message::{FileRange, RecordType, Request};

type CallResult = Result<(), PluginStatus>;

impl Context {
    /// `zp_info`.
    pub(crate) fn info(&mut self, what: u32) -> Result<Vec<u8>, PluginStatus> {
        self.check_phase()?;
        match what {
            INFO_FEATURES => {
                let features = FUNCTIONS.iter().fold(0u64, |all, _| all << 1 | 1);
                Ok(features.to_le_bytes().to_vec())
            }
            INFO_NODE_ID => Ok(self.setting.node_id.clone().into_bytes()),
            INFO_LAST_ERROR => Ok(self.error.clone().into_bytes()),
            _ => Err(PluginStatus::NotFound),
        }
    }

    /// `zp_clock`.
    pub(crate) fn clock(&mut self, id: u32) -> Result<u64, PluginStatus> {
        self.check_phase()?;
        match id {
            CLOCK_MONO => Ok(self.setting.env.now().0),
            CLOCK_WALL => Ok(self.setting.env.wall_ns()),
            _ => Err(PluginStatus::Invalid),
        }
    }

    /// `zp_random`.
    pub(crate) fn random(&mut self, count: usize) -> Result<Vec<u8>, PluginStatus> {
        self.check_grant(CAP_RANDOM)?;
        if count > PLUGIN_RANDOM_BYTES_MAX {
            return Err(self.refuse("too_big", PluginStatus::TooBig, "too many random bytes"));
        }
        let mut bytes = Vec::with_capacity(count + 8);
        while bytes.len() < count {
            bytes.extend(self.setting.env.random().to_le_bytes());
        }
        bytes.truncate(count);
        Ok(bytes)
    }

    /// `zp_timer`.
    pub(crate) fn timer(&mut self, id: u64, delay_ns: u64, period_ns: u64) -> CallResult {
        self.check_phase()?;
        if id & TOKEN_BIT != 0 {
            let text = "the top bit of a timer's id must be 0";
            return Err(self.refuse("timer", PluginStatus::Invalid, text));
        }
        if delay_ns == 0 {
            return self.cancel(id);
        }
        if period_ns != 0 && period_ns < PLUGIN_TIMER_PERIOD_MS_MIN * 1_000_000 {
            let text = format!("the period of a timer is {PLUGIN_TIMER_PERIOD_MS_MIN} ms or more");
            return Err(self.refuse("timer", PluginStatus::Invalid, &text));
        }
        if self.timers.len() >= PLUGIN_TIMERS_MAX && !self.timers.contains(&id) {
            return Err(self.refuse("timer", PluginStatus::Busy, "too many timers"));
        }
        // Timers without a delay would keep other events away.
        let delay_ns = delay_ns.max(PLUGIN_TIMER_DELAY_MS_MIN * 1_000_000);
        self.push(Effect::Timer { id, delay_ns, period_ns })?;
        self.timers.insert(id);
        Ok(())
    }

    /// `zp_cancel`.
    pub(crate) fn cancel(&mut self, token: u64) -> CallResult {
        self.check_phase()?;
        if !self.owns(token) {
            return Err(PluginStatus::BadHandle);
        }
        self.push(Effect::Cancel(token))?;
        self.forget(token);
        Ok(())
    }

    /// `zp_http`.
    pub(crate) fn http(&mut self, bytes: &[u8]) -> Result<u64, PluginStatus> {
        self.check_grant(CAP_HTTP)?;
        let read = Request::read(bytes).and_then(|request| Ok((request, FileRange::read(bytes)?)));
        let (request, range) = read.map_err(|malformed| {
            self.refuse("malformed", malformed.status(), &malformed.to_string())
        })?;
        self.check_room()?;
        let file = range.map(|range| self.file(&range)).transpose()?;
        let target = request
            .url
            .parse::<Target>()
            .map_err(|error| self.refuse("http_url", PluginStatus::Invalid, &error.to_string()))?;
        let message_max = self.setting.limits.message.0 as usize;
        let prepared = http::prepare(&request, file, target, &self.setting.grants, message_max);
        let prepared =
            prepared.map_err(|wrong| self.refuse(wrong.reason, wrong.status, &wrong.text))?;
        let token = self.token();
        self.push(Effect::Http { token, request: Box::new(prepared) })?;
        self.requests.insert(token);
        Ok(token)
    }

    /// Checks that another request or lookup may begin.
    fn check_room(&mut self) -> CallResult {
        if self.requests.len() >= PLUGIN_HTTP_MAX {
            return Err(self.refuse("http_busy", PluginStatus::Busy, "too many requests"));
        }
        Ok(())
    }

    /// Checks that the instance may send a file.
    fn file(&mut self, range: &FileRange<'_>) -> Result<http::FileBody, PluginStatus> {
        self.check_grant(CAP_FILES)?;
        let Some((directory, written)) = self.directories.above(range.path) else {
            let text = format!("{} is not in a snapshot that the plugin was told", range.path);
            return Err(self.refuse("not_granted", PluginStatus::Denied, &text));
        };
        Ok(http::FileBody::new(directory, range, written))
    }

    /// `zp_resolve`.
    pub(crate) fn resolve(&mut self, kind: u32, name: &[u8]) -> Result<u64, PluginStatus> {
        self.check_grant(CAP_DNS)?;
        let Some(kind) = RecordType::from_code(kind) else {
            let text = format!("{kind} is not a ZP_DNS_* type");
            return Err(self.refuse("malformed", PluginStatus::Invalid, &text));
        };
        // The names of services have underscores, and a full name ends with a dot.
        let is_name = |name: &&str| {
            let is_odd = |c: char| !c.is_ascii_graphic() || c == '\\';
            (1..=HOST_BYTES + 1).contains(&name.len()) && !name.contains(is_odd)
        };
        let Some(name) = str::from_utf8(name).ok().filter(is_name) else {
            return Err(self.refuse("dns_name", PluginStatus::Invalid, "the name is not valid"));
        };
        let grant = self.setting.grants.dns.iter().find(|grant| grant.allows(name));
        let Some(grant) = grant.cloned() else {
            let text = format!("no grant to look up {name}");
            return Err(self.refuse("not_granted", PluginStatus::Denied, &text));
        };
        self.check_room()?;
        let token = self.token();
        let lookup = Lookup { kind, name: name.to_owned(), grant };
        self.push(Effect::Resolve { token, lookup: Box::new(lookup) })?;
        self.requests.insert(token);
        Ok(token)
    }

    /// `zp_partition_of`.
    pub(crate) fn partition_of(&mut self, table: u32, name: &[u8]) -> Result<u32, PluginStatus> {
        self.check_phase()?;
        if self.kinds & (1 << KIND_MIGRATION) == 0 {
            let text = "only a migration strategy may ask for partitions";
            return Err(self.refuse("kind", PluginStatus::Unsupported, text));
        }
        if let Ok(table) = u16::try_from(table)
            && let Ok(name) = str::from_utf8(name)
        {
            return self.setting.partitions.find(table, name).ok_or(PluginStatus::NotFound);
        }
        let text = "the table is above 65535, or the symbol's name is not UTF-8";
        Err(self.refuse("malformed", PluginStatus::Invalid, text))
    }

    /// `zp_udp_bind`.
    pub(crate) fn udp_bind(&mut self, address: &[u8]) -> Result<u64, PluginStatus> {
        self.check_grant(CAP_UDP)?;
        let Some(address) = socket_address(address) else {
            let text = "the address to bind is not an IP address with a port";
            return Err(self.refuse("udp_address", PluginStatus::Invalid, text));
        };
        let grant = self.setting.grants.udp.iter().find(|grant| grant.allows_bind(address));
        let Some(grant) = grant.cloned() else {
            let text = format!("no grant to bind {address}");
            return Err(self.refuse("not_granted", PluginStatus::Denied, &text));
        };
        if self.sockets.len() >= PLUGIN_UDP_SOCKETS_MAX {
            return Err(self.refuse("udp_busy", PluginStatus::Busy, "too many sockets"));
        }
        let token = self.token();
        self.push(Effect::Bind { token, address, grant: grant.clone() })?;
        self.sockets.insert(token, grant);
        Ok(token)
    }

    /// `zp_udp_send`.
    pub(crate) fn udp_send(&mut self, socket: u64, to: &[u8], bytes: &[u8]) -> CallResult {
        self.check_grant(CAP_UDP)?;
        let Some(to) = socket_address(to) else {
            let text = "the receiver is not an IP address with a port";
            return Err(self.refuse("udp_address", PluginStatus::Invalid, text));
        };
        match self.sockets.get(&socket).map(|grant| grant.allows_peer(to.ip())) {
            None => return Err(PluginStatus::BadHandle),
            Some(false) => {
                let text = format!("no grant to send to {to}");
                return Err(self.refuse("not_granted", PluginStatus::Denied, &text));
            }
            Some(true) => {}
        }
        if bytes.len() > PLUGIN_UDP_BYTES_MAX {
            return Err(self.refuse("too_big", PluginStatus::TooBig, "the datagram is too big"));
        }
        if !self.datagrams.take(self.setting.env.now()) {
            return Err(self.refuse("udp_busy", PluginStatus::Busy, "too many datagrams"));
        }
        self.push(Effect::Send { token: socket, to, bytes: bytes.to_vec() })
    }

    /// `zp_kv_get`.
    pub(crate) fn kv_get(&mut self, key: &[u8]) -> Result<Vec<u8>, PluginStatus> {
        self.check_grant(CAP_KV)?;
        self.kv.get(key).ok_or(PluginStatus::NotFound)
    }

    /// `zp_kv_put`.
    pub(crate) fn kv_put(&mut self, key: &[u8], value: &[u8]) -> CallResult {
        self.check_grant(CAP_KV)?;
        let put = self.kv.put(key, value);
        put.map_err(|status| {
            self.refuse("kv", status, "the key is not valid, or the granted size is used up")
        })
    }

    /// `zp_kv_del`.
    pub(crate) fn kv_del(&mut self, key: &[u8]) -> CallResult {
        self.check_grant(CAP_KV)?;
        if self.kv.delete(key) { Ok(()) } else { Err(PluginStatus::NotFound) }
    }

    /// `zp_wake`.
    pub(crate) fn wake(&self) {
        (self.setting.waker)();
    }
}

fn socket_address(bytes: &[u8]) -> Option<SocketAddr> {
    str::from_utf8(bytes).ok()?.parse().ok()
}
