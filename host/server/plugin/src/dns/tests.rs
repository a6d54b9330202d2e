//! Lookups against name servers on loopback.

use super::servers::Servers;
use super::*;
use simple_dns::rdata::{A, AAAA, CNAME, NS, RData, SRV};
use simple_dns::{CLASS, Name, Packet, PacketFlag, RCODE, ResourceRecord};
use std::net::{Ipv6Addr, SocketAddr};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, UdpSocket};

/// Bytes of the largest answer over UDP.
const DATAGRAM_BYTES: usize = 512;

fn srv(target: &str, port: u16) -> RData<'static> {
    let target = Name::new(target).unwrap().into_owned();
    RData::SRV(SRV { priority: 1, weight: 2, port, target })
}

/// The answer of a server that works.
fn answer(query: &[u8]) -> Vec<u8> {
    let mut reply = Packet::parse(query).unwrap().into_reply();
    let name = reply.questions[0].qname.clone();
    let mut records = Vec::new();
    let of = |name, data| ResourceRecord::new(Name::new(name).unwrap(), CLASS::IN, 30, data);
    let alias = |to| RData::CNAME(CNAME(Name::new(to).unwrap()));
    match name.to_string().as_str() {
        "both.test" | "a.node" => records.extend([
            alias("alias.test"),
            RData::A(A { address: 0x7f00_0002 }),
            RData::AAAA(AAAA { address: Ipv6Addr::LOCALHOST.into() }),
        ]),
        "one.test" => records.push(srv("a.node", 9001)),
        "mixed.test" => reply.answers.extend([
            of("B.test", srv("a.node", 1)),
            of("b.test", alias("mixed.test")),
            of("mixed.test", alias("b.test")),
            of("c.test", alias("d.test")),
            of("d.test", srv("a.node", 2)),
            ResourceRecord::new(name.clone(), CLASS::CH, 30, srv("a.node", 3)),
        ]),
        "referred.test" => reply.name_servers.push(of("test", RData::NS(NS(name.clone())))),
        "none.test" => records.push(srv(".", 0)),
        "many.test" => records.extend((1..=500).map(|port| srv(&format!("n{port}.node"), port))),
        "cut.test" => {
            records.push(srv("a.node", 9001));
            reply.set_flags(PacketFlag::TRUNCATION);
        }
        "other.test" => reply.questions[0].qname = Name::new("one.test").unwrap(),
        "short.test" => return query[..14].to_vec(),
        name if name.ends_with("broken") => *reply.rcode_mut() = RCODE::ServerFailure,
        _ => *reply.rcode_mut() = RCODE::NameError,
    }
    let record = |data| ResourceRecord::new(name.clone(), CLASS::IN, 30, data);
    reply.answers.extend(records.into_iter().map(record));
    reply.build_bytes_vec_compressed().unwrap()
}

/// Starts a server for UDP and TCP, which ends with the runtime.
async fn server() -> SocketAddr {
    let (tcp, udp) = loop {
        let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
        if let Ok(udp) = UdpSocket::bind(tcp.local_addr().unwrap()).await {
            break (tcp, udp);
        }
    };
    let address = tcp.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = tcp.accept().await {
            let mut query = vec![0; stream.read_u16().await.unwrap().into()];
            stream.read_exact(&mut query).await.unwrap();
            let answer = answer(&query);
            stream.write_u16(answer.len() as u16).await.unwrap();
            stream.write_all(&answer).await.unwrap();
        }
    });
    tokio::spawn(async move {
        let mut query = [0; DATAGRAM_BYTES];
        while let Ok((length, from)) = udp.recv_from(&mut query).await {
            let mut answer = answer(&query[..length]);
            if answer.len() > DATAGRAM_BYTES {
                // In the middle of a record, with the flag for truncation.
                answer.truncate(DATAGRAM_BYTES);
                answer[2] |= 2;
            }
            // The answer to an earlier query comes first.
            udp.send_to(&[&[!answer[0]], &answer[1..]].concat(), from).await.unwrap();
            udp.send_to(&answer, from).await.unwrap();
        }
    });
    address
}

/// Servers at these addresses, with the other settings of a resolv.conf.
fn servers(addresses: &[SocketAddr], config: &str) -> Servers {
    Servers { addresses: addresses.to_vec(), ..Servers::configured(config.as_bytes()) }
}

async fn look_up(grant: &DnsGrant, kind: RecordType, name: &str) -> Result<Vec<Found>, Failed> {
    resolve(&Lookup { kind, name: name.into(), grant: grant.clone() }).await
}

#[tokio::test]
async fn granted_server_answers_each_type() {
    let grant: DnsGrant = format!("*.test;server={}", server().await).parse().unwrap();
    for (kind, ip) in [(RecordType::A, "127.0.0.2"), (RecordType::Aaaa, "::1")] {
        let found = look_up(&grant, kind, "both.test").await.unwrap();
        assert_eq!(found, [Found::address(ip.parse().unwrap(), 30)]);
    }
    assert!(!grant.allows("a.node."));
    let found = look_up(&grant, RecordType::Srv, "one.test").await.unwrap();
    let host = "a.node.".to_owned();
    assert_eq!(found, [Found { host, ttl_s: 30, port: 9001, priority: 1, weight: 2 }]);
    assert!(grant.allows("a.node."), "the target");
    assert_eq!(look_up(&grant, RecordType::A, "a.node.").await.unwrap().len(), 1);
}

#[tokio::test]
async fn missing_records_differ_from_failures() {
    let address = server().await;
    for mut servers in [Servers::one(address), servers(&[address], "")] {
        for (name, status, words) in [
            ("unknown.test", PluginStatus::NotFound, "no such"),
            ("both.test", PluginStatus::NotFound, "no such"),
            ("none.test", PluginStatus::NotFound, "no such"),
            ("a.broken", PluginStatus::Io, "ServerFailure"),
            ("referred.test", PluginStatus::Io, "refers to other servers"),
            ("cut.test", PluginStatus::Io, "more records than fit"),
            ("other.test", PluginStatus::Io, "another query"),
            ("short.test", PluginStatus::Io, "malformed"),
        ] {
            let failed = servers.records(name, TYPE::SRV).await.unwrap_err();
            assert!(failed.status == status && failed.why.contains(words), "{name}: {failed:?}");
        }
    }
}

#[tokio::test]
async fn truncated_answer_is_fetched_over_tcp() {
    let found = servers(&[server().await], "").records("many.test", TYPE::SRV).await.unwrap();
    assert!(found.iter().map(|found| found.port).eq(1..=500));
}

#[tokio::test]
async fn search_domains_are_tried_in_order() {
    let servers_of = |config| servers(&[], config);
    let pod = servers_of("search a.local. b .\noptions ndots:2 new-option\n");
    assert_eq!(pod.candidates("z.y"), ["z.y.a.local.", "z.y.b.", "z.y."]);
    assert_eq!(pod.candidates("z.y.x"), ["z.y.x.", "z.y.x.a.local.", "z.y.x.b."]);
    assert_eq!(pod.candidates("z."), ["z."]);
}

#[tokio::test]
async fn failure_ends_the_search() {
    let library = |name: &str| match name {
        "one.test." => Ok(vec![Found::default()]),
        "one.broken." => Err(Failed::io("no")),
        _ => Err(Failed::not_found()),
    };
    let failed = Err(PluginStatus::Io);
    for (config, expected) in [("search empty test broken", Ok(1)), ("search broken test", failed)]
    {
        let mut servers = servers(&[server().await], config);
        let addresses = system::search("one", &servers.candidates("one"), library);
        for found in [addresses, servers.records("one", TYPE::SRV).await] {
            assert_eq!(found.map(|all| all.len()).map_err(|failed| failed.status), expected);
        }
    }
    let is_listed = |name| system::is_listed("10.0.0.1 a B # c\n::1 d", name, AddrFamily::Inet);
    assert_eq!(["b", "c", "d"].map(is_listed), [true, false, false]);
}

#[tokio::test]
async fn only_records_of_the_name_and_its_aliases_count() {
    let found = Servers::one(server().await).records("mixed.test", TYPE::SRV).await.unwrap();
    assert!(found.iter().map(|found| found.port).eq([1]), "{found:?}");
}

#[test]
fn server_keeps_its_interface() {
    let servers = Servers::configured(b"nameserver fe80::1%7");
    assert_eq!(servers.addresses[0].to_string(), "[fe80::1%7]:53");
}

#[tokio::test]
async fn next_server_is_asked_after_silence() {
    let silent = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let silent = silent.local_addr().unwrap();
    let within = Duration::from_millis(10);
    let mut alone = Servers { within, ..servers(&[silent], "") };
    let failed = alone.records("one.test", TYPE::SRV).await.unwrap_err();
    assert_eq!(failed.status, PluginStatus::Timeout, "{failed:?}");
    let mut both = servers(&[silent, server().await], "options timeout:1 attempts:5");
    assert_eq!(both.records("one.test", TYPE::SRV).await.unwrap().len(), 1);
}
