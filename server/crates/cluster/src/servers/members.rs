//! Finds the servers to query: those of the connect string, and the other members that
//! `/zookeeper/config` lists.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use futures::future::join_all;
use zooscope_protocol::zookeeper::address::split_port;

use crate::zookeeper::{ConnectString, Server};

/// A longer list of members is ignored, so that an ensemble cannot make the console open an
/// unlimited number of connections.
const MAX_MEMBERS: usize = 64;

/// A participant or an observer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Member {
    pub(super) id: u64,
    /// The member's host, or `None` if its line in the configuration has only wildcard addresses.
    pub(super) host: Option<String>,
    /// The member's client port, or `None` if the port is set by `clientPort` instead of in the
    /// member's line.
    client_port: Option<u16>,
}

/// An address to query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Target {
    pub(super) server: Server,
    pub(super) origin: Origin,
}

/// Where an address comes from. The numbers are the ids of members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// The address is in the connect string, and belongs to this member.
    Configured(u64),
    /// The address is in the connect string, but matches no member. It may be a tunnel, a load
    /// balancer, or a server that is not a member.
    Unmatched,
    /// The address comes from `/zookeeper/config`.
    Learned(u64),
    /// The host comes from `/zookeeper/config`, and the port is taken from the connect string.
    GuessedPort(u64),
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Targets {
    /// The addresses to query. The addresses from the connect string come first, in their original
    /// order.
    pub(super) addressed: Vec<Target>,
    /// The members without a usable client address.
    pub(super) unaddressed: Vec<Member>,
}

/// The IP addresses of each host name. The set is empty for a name that cannot be resolved.
type Addresses = BTreeMap<String, BTreeSet<IpAddr>>;

impl Origin {
    pub(super) fn member_id(self) -> Option<u64> {
        match self {
            Self::Configured(id) | Self::Learned(id) | Self::GuessedPort(id) => Some(id),
            Self::Unmatched => None,
        }
    }

    pub(super) fn is_configured(self) -> bool {
        matches!(self, Self::Configured(_) | Self::Unmatched)
    }
}

/// Parses `/zookeeper/config`, which is empty on a standalone server. `None` if a member cannot be
/// parsed.
pub(super) fn parse_members(config: &[u8]) -> Option<Vec<Member>> {
    let lines = str::from_utf8(config)
        .ok()?
        .lines()
        .filter_map(|line| line.strip_prefix("server."));
    let members: Vec<Member> = lines.map(parse_member).collect::<Option<_>>()?;
    (members.len() <= MAX_MEMBERS).then_some(members)
}

/// Fills in missing hosts from an earlier list of members. A server often lists itself only as
/// `0.0.0.0`, while the other servers list its real host.
pub(super) fn keep_hosts(members: &mut [Member], earlier: &[Member]) {
    for member in members.iter_mut().filter(|member| member.host.is_none()) {
        let known = earlier.iter().find(|known| known.id == member.id);
        member.host = known.and_then(|known| known.host.clone());
    }
}

/// Parses `ID=HOST:PORT:PORT[|HOST:PORT:PORT…]:ROLE[;HOST:PORT]`
/// (`QuorumPeer.QuorumServer.toString`).
fn parse_member(line: &str) -> Option<Member> {
    let (id, addresses) = line.split_once('=')?;
    let mut addresses = addresses.split(';');
    let quorum_address = addresses.next()?;
    let quorum_host = leading_host(quorum_address)?;
    let (client_host, client_port) = match addresses.next().filter(|address| !address.is_empty()) {
        Some(address) => (
            Some(leading_host(address)?),
            Some(split_port(address)?.1.parse().ok()?),
        ),
        None => (None, None),
    };

    let is_wildcard = |host: &String| host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified());
    let host = client_host
        .into_iter()
        .chain([quorum_host])
        .find(|host| !is_wildcard(host));

    Some(Member {
        id: id.parse().ok()?,
        host,
        client_port,
    })
}

/// The host at the start of an address. IP addresses get their short form, because Java writes
/// `[0:0:0:0:0:0:0:1]`.
fn leading_host(address: &str) -> Option<String> {
    let host = match address.strip_prefix('[') {
        Some(rest) => rest.split_once(']')?.0,
        None => address.split_once(':')?.0,
    };
    let is_valid = !host.is_empty() && host.chars().all(Server::is_host_character);

    is_valid.then(|| {
        host.parse::<IpAddr>()
            .map_or_else(|_| host.to_owned(), |ip| ip.to_string())
    })
}

impl Targets {
    pub(super) fn configured(connect: &ConnectString) -> Self {
        let target = |server: &Server| Target {
            server: server.clone(),
            origin: Origin::Unmatched,
        };
        Self {
            addressed: connect.servers().map(target).collect(),
            unaddressed: Vec::new(),
        }
    }

    /// Finds the addresses to query. All host names are resolved, because the connect string may
    /// use a different name for a member.
    pub(super) async fn find(connect: &ConnectString, members: &[Member]) -> Self {
        if members.is_empty() {
            return Self::configured(connect);
        }

        let configured = connect.servers().map(|server| &server.host);
        let hosts: BTreeSet<&String> = members
            .iter()
            .flat_map(|member| &member.host)
            .chain(configured)
            .collect();
        let lookups = hosts
            .into_iter()
            .map(|host| async move { (host.clone(), connect.route.resolve(host).await) });
        let addresses = join_all(lookups).await.into_iter().collect();
        Self::combine(connect, members, &addresses)
    }

    /// Drops the addresses that are not in the connect string, which leaves their members without
    /// an address.
    pub(super) fn drop_learned(&mut self, members: &[Member]) {
        self.addressed.retain(|target| {
            let (Origin::Learned(id) | Origin::GuessedPort(id)) = target.origin else {
                return true;
            };

            let member = members.iter().find(|member| member.id == id);
            self.unaddressed.extend(member.cloned());
            false
        });
    }

    /// Matches each member with an address of the connect string. A member without a match gets an
    /// address from its line in the configuration, or stays without one.
    fn combine(connect: &ConnectString, members: &[Member], addresses: &Addresses) -> Self {
        let mut targets = Self::configured(connect);
        let Some(first) = connect.servers().next() else {
            return targets;
        };

        let configured_hosts: Vec<Option<&str>> = connect
            .servers()
            .map(|server| member_host(server, members, addresses))
            .collect();

        // The ports in the configuration accept TLS only with `client.portUnification`. That
        // setting is assumed if the connect string uses one of those ports.
        let is_configured = |port| connect.servers().any(|server| server.port == port);
        let mut listed_ports = members.iter().filter_map(|member| member.client_port);
        let are_ports_usable = !first.tls || listed_ports.any(is_configured);
        let port_of = |member: &Member| member.client_port.filter(|_| are_ports_usable);

        let is_loopback = |host: &str| {
            addresses
                .get(host)
                .into_iter()
                .flatten()
                .any(IpAddr::is_loopback)
        };

        // A member's loopback address is usable only if the console itself reaches ZooKeeper on
        // this machine.
        let is_local = connect.servers().any(|server| is_loopback(&server.host));

        for member in members {
            let Some(host) = member
                .host
                .as_deref()
                .filter(|host| is_local || !is_loopback(host))
            else {
                targets.unaddressed.push(member.clone());
                continue;
            };

            let on_host = || members.iter().filter(|other| other.host == member.host);
            let is_listed = |port: u16| on_host().any(|other| port_of(other) == Some(port));
            // The rivals are the members, including this one, that cannot be told apart: they have
            // the same host, and the same port or no known port.
            let rivals = on_host()
                .filter(|other| port_of(other) == port_of(member))
                .count();

            // Find the servers in the connect string whose host and port could be this member's.
            let servers = connect.servers().zip(&configured_hosts).enumerate();
            let matches: BTreeMap<u16, usize> = servers
                .filter(|(_, (_, configured_host))| **configured_host == Some(host))
                .map(|(index, (server, _))| (server.port, index))
                .filter(|(port, _)| port_of(member).map_or(!is_listed(*port), |own| own == *port))
                .collect();

            let learned = |port, origin| Target {
                server: Server {
                    host: host.to_owned(),
                    port,
                    tls: first.tls,
                },
                origin,
            };

            match (matches.values().next(), port_of(member)) {
                (Some(index), _) if matches.len() == 1 && rivals == 1 => {
                    targets.addressed[*index].origin = Origin::Configured(member.id);
                }
                // The connect string has as many matching ports on this host as there are members
                // that could use them. This member is then queried already, although it is unknown
                // at which port.
                _ if matches.len() >= rivals => {}
                (_, Some(port)) => targets
                    .addressed
                    .push(learned(port, Origin::Learned(member.id))),
                _ if rivals == 1 && !is_listed(first.port) => {
                    targets
                        .addressed
                        .push(learned(first.port, Origin::GuessedPort(member.id)));
                }
                _ => targets.unaddressed.push(member.clone()),
            }
        }

        targets
    }
}

/// Finds a configured server's host in the member list, by name or else by IP address. `None`
/// unless exactly one host matches.
fn member_host<'a>(
    server: &Server,
    members: &'a [Member],
    addresses: &Addresses,
) -> Option<&'a str> {
    let hosts: BTreeSet<&str> = members
        .iter()
        .filter_map(|member| member.host.as_deref())
        .collect();
    if let Some(host) = hosts
        .iter()
        .find(|host| host.eq_ignore_ascii_case(&server.host))
    {
        return Some(host);
    }

    let own = addresses.get(&server.host)?;
    let mut same = hosts.into_iter().filter(|host| {
        addresses
            .get(*host)
            .is_some_and(|ips| !ips.is_disjoint(own))
    });
    match (same.next(), same.next()) {
        (Some(only), None) => Some(only),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Describes the targets of an ensemble whose members have these lines, numbered from 1.
    fn targets(connect: &str, lines: &[&str]) -> Vec<String> {
        let lines = lines
            .iter()
            .zip(1..)
            .map(|(line, id)| format!("server.{id}={line}\n"));
        let members =
            parse_members(format!("{}version=100000000", lines.collect::<String>()).as_bytes())
                .unwrap();

        let addresses = [
            ("a", &["10.0.0.1"][..]),
            ("b", &["10.0.0.2"]),
            ("10.0.0.2", &["10.0.0.2"]),
            ("all", &["10.0.0.1", "10.0.0.2"]),
            ("localhost", &["127.0.0.1", "::1"]),
            ("127.0.0.1", &["127.0.0.1"]),
        ];

        let addresses = addresses.map(|(host, ips)| {
            (
                host.to_owned(),
                ips.iter().map(|ip| ip.parse().unwrap()).collect(),
            )
        });

        let targets = Targets::combine(
            &ConnectString::parse(connect).unwrap(),
            &members,
            &addresses.into(),
        );
        let addressed = targets
            .addressed
            .iter()
            .map(|target| format!("{} {:?}", target.server, target.origin));

        addressed
            .chain(
                targets
                    .unaddressed
                    .iter()
                    .map(|member| format!("no address for {}", member.id)),
            )
            .collect()
    }

    const TWO: [&str; 2] = [
        "a:2888:3888:participant;0.0.0.0:2181",
        "b:2888:3888:participant;0.0.0.0:2182",
    ];

    #[test]
    fn all_member_formats_yield_an_address() {
        let lines = [
            "a:2888:3888:participant;0.0.0.0:2181",
            "quorum:2888:3888:participant;clients:2182",
            "[2001:db8:0:0:0:0:0:3]:2888:3888:observer;[0:0:0:0:0:0:0:0]:2183",
            "first:2888:3888|second:2888:3888:participant;0.0.0.0:2184",
            "e:2888:3888:participant",
            "0.0.0.0:2888:3888:participant;0.0.0.0:2181",
        ];

        let expected = [
            "a:2181 Configured(1)",
            "clients:2182 Learned(2)",
            "[2001:db8::3]:2183 Learned(3)",
            "first:2184 Learned(4)",
            "e:2181 GuessedPort(5)",
            "no address for 6",
        ];
        assert_eq!(targets("a:2181/app", &lines), expected);
    }

    #[test]
    fn member_under_another_name_counts_once() {
        assert_eq!(
            targets("10.0.0.2:2182", &TWO),
            ["10.0.0.2:2182 Configured(2)", "a:2181 Learned(1)"]
        );
    }

    #[test]
    fn name_of_several_members_matches_none() {
        assert_eq!(
            targets("all:2181", &TWO),
            [
                "all:2181 Unmatched",
                "a:2181 Learned(1)",
                "b:2182 Learned(2)"
            ]
        );
    }

    #[test]
    fn port_is_not_guessed_for_members_on_one_host() {
        let lines = [
            "127.0.0.1:2888:3888:participant",
            "127.0.0.1:2889:3889:participant",
        ];
        assert_eq!(
            targets("localhost:1", &lines),
            [
                "localhost:1 Unmatched",
                "no address for 1",
                "no address for 2"
            ]
        );

        assert_eq!(
            targets("localhost:1,localhost:2", &lines),
            ["localhost:1 Unmatched", "localhost:2 Unmatched"]
        );
    }

    #[test]
    fn loopback_of_another_machine_is_not_queried() {
        let lines = [
            "a:2888:3888:participant;0.0.0.0:2181",
            "b:2888:3888:participant;localhost:2181",
        ];
        assert_eq!(
            targets("a:2181", &lines),
            ["a:2181 Configured(1)", "no address for 2"]
        );
    }

    #[test]
    fn plain_ports_are_not_used_with_tls() {
        assert_eq!(
            targets("tcp+tls://a:2281", &TWO),
            ["a:2281 Configured(1)", "b:2281 GuessedPort(2)"]
        );
    }

    #[test]
    fn unified_ports_are_used_with_tls() {
        assert_eq!(
            targets("tcp+tls://a:2181", &TWO),
            ["a:2181 Configured(1)", "b:2182 Learned(2)"]
        );
    }

    #[test]
    fn host_outlasts_a_wildcard_in_the_own_line() {
        let members = |config: &str| parse_members(config.as_bytes()).unwrap();
        let mut on_second = members("server.1=a:1:2\nserver.2=0.0.0.0:1:2");
        keep_hosts(
            &mut on_second,
            &members("server.1=0.0.0.0:1:2\nserver.2=b:1:2"),
        );

        assert_eq!(on_second, members("server.1=a:1:2\nserver.2=b:1:2"));
    }

    #[test]
    fn invalid_config_has_no_members() {
        assert_eq!(parse_members(b""), Some(Vec::new()));
        let too_many = "server.1=a:1:2\n".repeat(MAX_MEMBERS + 1);
        for config in [
            "server.x=a:1:2",
            "server.1=a",
            "server.1=a/b@c:1:2",
            "server.1=a:1:2;b:x",
            &too_many,
        ] {
            assert_eq!(parse_members(config.as_bytes()), None, "{config}");
        }
    }

    proptest! {
        #[test]
        fn any_config_is_accepted(config in "(server\\.[0-9]=[ab\\[\\]:;|.0-9é]{0,20}\n){0,5}") {
            let members = parse_members(config.as_bytes()).unwrap_or_default();
            Targets::combine(&ConnectString::parse("a:1,b:2").unwrap(), &members, &Addresses::new());
        }
    }
}
