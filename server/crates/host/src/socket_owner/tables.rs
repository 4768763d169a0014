//! Reads Linux's tables of sockets, `/proc/net/tcp` and `/proc/net/tcp6` (`proc_net(5)`).

use std::fs::File;
use std::io::{self, BufRead as _, BufReader};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use super::PeerUser;

/// Java connects to IPv4 addresses from IPv6 sockets, so each lookup needs both tables.
const TABLES: [&str; 2] = ["/proc/self/net/tcp", "/proc/self/net/tcp6"];
/// The kernel lists a table page by page, and can skip a row if other sockets close in between.
const ATTEMPTS: usize = 3;
/// In a user namespace, all users without a mapping have this id (`user_namespaces(7)`).
const OVERFLOW_USER: u32 = 65_534;

/// A row of a socket table. IPv4 addresses are stored as such, never as IPv4-mapped IPv6 addresses.
#[derive(Debug, PartialEq, Eq)]
struct Socket {
    local: SocketAddr,
    remote: SocketAddr,
    user: u32,
}

pub(super) fn exist() -> bool {
    Path::new(TABLES[0]).exists()
}

pub(super) fn peer_user(peer: SocketAddr, local: SocketAddr) -> PeerUser {
    let (peer, local) = (canonical(peer), canonical(local));
    let own_user = own_user();

    // Look for the peer's own socket, in which the two addresses are swapped.
    for _ in 0..ATTEMPTS {
        match find_user(|socket| socket.local == peer && socket.remote == local) {
            Ok(Some(user)) if user != own_user => return PeerUser::Other,
            Ok(Some(OVERFLOW_USER)) if !maps_all_users() => return PeerUser::Unknown,
            Ok(Some(_)) => return PeerUser::Same,
            Ok(None) => {}
            Err(_) => return PeerUser::Unknown,
        }
    }
    PeerUser::Other
}

pub(super) fn is_served_by_owner(address: SocketAddr, file: &Path) -> io::Result<bool> {
    is_only_listener(address, file.metadata()?.uid())
}

/// Whether `user`, and nobody else, listens at an address.
fn is_only_listener(address: SocketAddr, user: u32) -> io::Result<bool> {
    let address = canonical(address);
    // A listening socket has the remote port 0.
    let accepts = |socket: &Socket| {
        let has_host = socket.local.ip() == address.ip() || socket.local.ip().is_unspecified();
        socket.remote.port() == 0 && socket.local.port() == address.port() && has_host
    };

    let own = find_user(|socket| accepts(socket) && socket.user == user)?;
    let other = find_user(|socket| accepts(socket) && socket.user != user)?;
    Ok(own.is_some() && other.is_none())
}

pub(super) fn listener_user(address: SocketAddr) -> Option<PeerUser> {
    let address = canonical(address);
    let overlaps = |socket: &Socket| {
        let hosts = [socket.local.ip(), address.ip()];
        let shares_host = hosts[0] == hosts[1] || hosts.iter().any(IpAddr::is_unspecified);
        socket.remote.port() == 0 && socket.local.port() == address.port() && shares_host
    };

    match find_user(overlaps) {
        Ok(Some(user)) if user == own_user() => Some(PeerUser::Same),
        Ok(Some(_)) => Some(PeerUser::Other),
        Ok(None) => None,
        Err(_) => Some(PeerUser::Unknown),
    }
}

/// Looks up the name of this process's user in `/etc/passwd`, where each line begins with
/// `NAME:PASSWORD:ID` (`passwd(5)`).
pub(super) fn own_account() -> Option<String> {
    let accounts = std::fs::read_to_string("/etc/passwd").ok()?;
    let id = own_user().to_string();

    let line = accounts
        .lines()
        .find(|line| line.split(':').nth(2) == Some(id.as_str()))?;
    line.split(':').next().map(str::to_owned)
}

fn own_user() -> u32 {
    rustix::process::geteuid().as_raw()
}

fn find_user(matches: impl Fn(&Socket) -> bool) -> io::Result<Option<u32>> {
    for path in TABLES {
        let table = match File::open(path) {
            // A kernel without IPv6 has no such table.
            Err(error) if error.kind() == io::ErrorKind::NotFound && path != TABLES[0] => continue,
            table => BufReader::new(table?),
        };

        for row in table.lines() {
            if let Some(socket) = parse_row(&row?).filter(&matches) {
                return Ok(Some(socket.user));
            }
        }
    }
    Ok(None)
}

/// Parses a row of a table. Returns `None` for the heading, and for a socket that no process has
/// open. The kernel lists such a socket with inode 0 and root as its owner.
fn parse_row(row: &str) -> Option<Socket> {
    let fields: Vec<&str> = row.split_ascii_whitespace().collect();
    let [_, local, remote, _, _, _, _, user, _, inode, ..] = fields[..] else {
        return None;
    };
    if inode == "0" {
        return None;
    }

    Some(Socket {
        local: parse_address(local)?,
        remote: parse_address(remote)?,
        user: user.parse().ok()?,
    })
}

/// Parses an address from a table. The kernel prints the IP address as 32-bit words in the byte
/// order of the machine.
fn parse_address(text: &str) -> Option<SocketAddr> {
    let (host, port) = text.split_once(':')?;
    let port = u16::from_str_radix(port, 16).ok()?;

    let mut bytes = hex::decode(host).ok()?;
    for word in bytes.as_chunks_mut::<4>().0 {
        *word = u32::from_be_bytes(*word).to_ne_bytes();
    }

    let host: IpAddr = match <[u8; 4]>::try_from(bytes) {
        Ok(bytes) => Ipv4Addr::from(bytes).into(),
        Err(bytes) => Ipv6Addr::from(<[u8; 16]>::try_from(bytes).ok()?).into(),
    };
    Some(canonical(SocketAddr::new(host, port)))
}

fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

/// Returns whether the user namespace of this process maps every user id to itself. Only then is
/// [`OVERFLOW_USER`] certain to be one real user.
fn maps_all_users() -> bool {
    let map = std::fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    map.split_ascii_whitespace().eq(["0", "0", "4294967295"])
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn own_connection_is_trusted_until_it_closes() {
        for (listen, connect) in [
            ("127.0.0.1", "127.0.0.1"),
            ("::1", "::1"),
            ("127.0.0.1", "::ffff:127.0.0.1"),
            ("::ffff:127.0.0.1", "127.0.0.1"),
        ] {
            let listener = TcpListener::bind((listen, 0)).unwrap();
            let port = listener.local_addr().unwrap().port();
            let client = TcpStream::connect((connect, port)).unwrap();
            let (server, peer) = listener.accept().unwrap();
            let local = server.local_addr().unwrap();
            assert_eq!(peer_user(peer, local), PeerUser::Same, "{connect}");

            drop(client);
            assert_eq!(peer_user(peer, local), PeerUser::Other, "{connect}");
        }
    }

    #[test]
    fn listener_has_its_user_until_it_closes() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();

        assert!(is_only_listener(address, own_user()).unwrap());
        assert!(!is_only_listener(address, own_user() + 1).unwrap());

        drop(listener);
        assert!(!is_only_listener(address, own_user()).unwrap());
    }
}
