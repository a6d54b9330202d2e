//! Lookups in DNS that the host makes for a plugin, since ABI 1.4.

use crate::read::{Malformed, Message};
use crate::write::Writer;
use alloc::vec::Vec;
use core::mem::offset_of;
use zepto_abi::plugin::{self as abi, MSG_BYTES};

/// The type of the records that a lookup asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u32)]
pub enum RecordType {
    /// IPv4 addresses.
    A = abi::DNS_A,
    /// IPv6 addresses.
    Aaaa = abi::DNS_AAAA,
    /// The hosts and ports of a service.
    Srv = abi::DNS_SRV,
}

impl RecordType {
    /// The type with a number, one of `DNS_*`.
    pub fn from_code(code: u32) -> Option<Self> {
        [Self::A, Self::Aaaa, Self::Srv].into_iter().find(|kind| *kind as u32 == code)
    }
}

/// A record of DNS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Record<'a> {
    /// An IP address, or the name of a service's target.
    pub host: &'a str,
    /// Seconds for which it holds; 0 if that is not known.
    pub ttl_s: u32,
    /// The port of a service.
    pub port: u16,
    /// The priority of a service's target.
    pub priority: u16,
    /// The weight of a service's target.
    pub weight: u16,
}

/// The answer of a lookup: the body of `EV_DNS`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Records<'a> {
    /// The records.
    pub records: Vec<Record<'a>>,
    /// Why the lookup failed, or empty.
    pub why: &'a str,
}

impl<'a> Records<'a> {
    /// Reads an answer with at most `most` records.
    ///
    /// # Errors
    /// The bytes are not such an answer, or there are more records.
    pub fn read(bytes: &'a [u8], most: u32) -> Result<Self, Malformed> {
        let fields = Message::expect(bytes, MSG_BYTES)?;
        let records = fields.list(offset_of!(abi::Records, records), most)?;
        let records = records.iter().map(|fields| {
            Ok(Record {
                host: fields.text(offset_of!(abi::Record, host))?,
                ttl_s: fields.u32(offset_of!(abi::Record, ttl_s)),
                port: fields.u16(offset_of!(abi::Record, port)),
                priority: fields.u16(offset_of!(abi::Record, priority)),
                weight: fields.u16(offset_of!(abi::Record, weight)),
            })
        });
        let why = fields.text(offset_of!(abi::Records, why))?;
        Ok(Self { records: records.collect::<Result<_, _>>()?, why })
    }

    /// Writes the answer.
    pub fn write(&self) -> Vec<u8> {
        let mut writer = Writer::new(MSG_BYTES, size_of::<abi::Records>());
        writer.bytes(offset_of!(abi::Records, why), self.why.as_bytes());
        let stride = size_of::<abi::Record>();
        let first = writer.list(offset_of!(abi::Records, records), self.records.len(), stride);
        for (i, record) in self.records.iter().enumerate() {
            let at = first + i * stride;
            writer.bytes(at + offset_of!(abi::Record, host), record.host.as_bytes());
            writer.u32(at + offset_of!(abi::Record, ttl_s), record.ttl_s);
            writer.u16(at + offset_of!(abi::Record, port), record.port);
            writer.u16(at + offset_of!(abi::Record, priority), record.priority);
            writer.u16(at + offset_of!(abi::Record, weight), record.weight);
        }
        writer.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_survive_round_trip() {
        let record = Record { host: "a.example", ttl_s: 1, port: 2, priority: 3, weight: 4 };
        let records = Records { records: alloc::vec![record; 2], why: "late" };
        let bytes = records.write();
        assert_eq!(Records::read(&bytes, 2), Ok(records));
        assert_eq!(Records::read(&bytes, 1), Err(Malformed::TooMany { count: 2, most: 1 }));
    }
}
