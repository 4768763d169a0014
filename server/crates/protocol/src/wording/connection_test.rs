//! The checks of a connection test. Their fixes name the fields of the form.

use super::{Wording, counted};
use crate::cluster::connection_test::{ConnectCause, ConnectionCheck};
use crate::cluster::notice;
use crate::fact::Verbatim;

const TREE_TOO_LARGE: &str = "The connection works, but the tree does not fit into the console's free memory. Leave out large \
    subtrees, add a chroot, or raise the memory limit. If you save the cluster and it does not fit, the Overview suggests subtrees.";

impl ConnectionCheck {
    /// Returns the headline that is shown above the sentence of the check.
    #[rustfmt::skip]
    pub fn title(&self) -> String {
        match self {
            Self::ServersAnswer { total: 1, .. } => "The server answers".into(),
            Self::ServersAnswer { count, total, .. } => format!("{count} of {total} servers answer"),
            Self::ServersFail { servers, .. } => format!("No session with {}", list(servers)),
            Self::Encrypted => "Encrypted with TLS".into(),
            Self::PasswordUnencrypted => "Not encrypted".into(),
            Self::SaslAccepted { user } | Self::DigestConfirmed { user } => format!("Authenticated as {}", user.text()),
            Self::DigestUnconfirmed => "Password not confirmed".into(),
            Self::ChrootMissing { .. } => "The chroot does not exist".into(),
            Self::ChrootUnreadable { .. } => "The tree is not readable".into(),
            Self::TreeRead { znodes, .. } => format!("Found {}", counted(*znodes, "znode")),
            Self::TreePartlyRead { .. } => "The root is readable".into(),
            Self::TreeTooLarge => "The tree is too large".into(),
            Self::PrivateZnodes => "Some znodes are not readable".into(),
            Self::ClientsUnknown => "Hosts of clients may stay unknown".into(),
            Self::KnownCluster { cluster } => format!("This is the cluster {} again", cluster.text()),
        }
    }
}

impl Wording for ConnectionCheck {
    // This function is laid out as a table, with one line for each check.
    #[rustfmt::skip]
    fn sentence(&self) -> String {
        match self {
            Self::ServersAnswer { version, round_trip_ms, leader, .. } => servers(version, *round_trip_ms, leader.as_ref()),
            Self::ServersFail { cause, .. } => cause_and_fix(*cause).into(),
            Self::Encrypted => "The CA has signed the certificate of each server that answers.".into(),
            Self::PasswordUnencrypted => notice::UNENCRYPTED_PASSWORD.into(),
            Self::SaslAccepted { .. } => "ZooKeeper has checked the password.".into(),
            Self::DigestConfirmed { .. } => "The ACL of a znode matches this password.".into(),
            Self::DigestUnconfirmed => "ZooKeeper accepts any digest password, and no ACL near the root proves this one.".into(),
            Self::ChrootMissing { chroot } => format!("There is no znode `{}`. Correct the chroot, or create it.", chroot.text()),
            Self::ChrootUnreadable { chroot } => format!("The ACL on `{}` denies the console access. Check the authentication method and the password.", chroot.text()),
            Self::TreeRead { locks, queues, applications, .. } => contents(*locks, *queues, applications),
            Self::TreePartlyRead { znodes } => format!("The test stopped after {}. The console reads the rest later.", counted(*znodes, "znode")),
            Self::TreeTooLarge => TREE_TOO_LARGE.into(),
            Self::PrivateZnodes => "Their ACLs deny the console access, so it cannot see their children. Check the authentication settings.".into(),
            Self::ClientsUnknown => "They need an AdminServer, or `cons` in `zoo.cfg`.".into(),
            Self::KnownCluster { .. } => "A second name or a chroot would escape its protection and its masks, so it cannot be saved.".into(),
        }
    }
}

#[rustfmt::skip]
fn cause_and_fix(cause: ConnectCause) -> &'static str {
    match cause {
        ConnectCause::UnknownHost => "The console's machine cannot resolve the host name. Check its spelling.",
        ConnectCause::LinkLocal => "The address is link-local. Only the configuration can name such a server.",
        ConnectCause::Refused => "The connection was refused. Check the port, and that ZooKeeper runs.",
        ConnectCause::Unreachable => "The console's machine cannot reach the host. Check the address and the firewall.",
        ConnectCause::UntrustedCertificate => "The server's certificate has expired, is from another CA, or lacks this host name.",
        ConnectCause::NoTls => "The port does not speak TLS. Use ZooKeeper's `secureClientPort`.",
        ConnectCause::ClosedAfterTls => "The server closed the TLS connection. It needs another client certificate, or is at its connection limit.",
        ConnectCause::TlsRequired => "The port expects TLS. Turn it on.",
        ConnectCause::Silent => "The server does not answer. It hangs, or this is not ZooKeeper's client port.",
        ConnectCause::NotZookeeper => "The answer is not ZooKeeper's protocol. Check the port.",
        ConnectCause::NoQuorum => "The server has no quorum, or is still starting.",
        ConnectCause::Closed => "The server closed the connection. Check the port. If it is right, the server may be at its connection limit (to raise it, set `maxClientCnxns`).",
        ConnectCause::LoginRequired => "ZooKeeper requires authentication. Choose a method.",
        ConnectCause::LoginRefused => "ZooKeeper rejected the credentials. Check the authentication method, the user and the password.",
        ConnectCause::SaslDisabled => "The server does not offer DIGEST-MD5. Since 3.9.6 that needs `-Dzookeeper.fips-mode=false`.",
        ConnectCause::NoKdc => "No Kerberos KDC answers. Check its address and the firewall.",
        ConnectCause::UnreadableCertificate => "The console cannot read its certificates or its key.",
        ConnectCause::SessionFailed => "The server refused or ended the session. See its log.",
        ConnectCause::NoX509Provider => "The server answers without TLS, but drops TLS clients after the handshake. With `client.portUnification`, it needs `authProvider.x509` in zoo.cfg.",
        ConnectCause::ProxyUnreachable => "The SOCKS proxy does not answer. Check that it runs.",
        ConnectCause::ProxyRefused => "The SOCKS proxy refused the connection. It must speak SOCKS5, need no login, and allow this address.",
        ConnectCause::UnreachableFromProxy => "The SOCKS proxy works, but cannot connect to the server. Check that ZooKeeper runs, and see the proxy's log.",
    }
}

fn servers(version: &[u32], round_trip_ms: u64, leader: Option<&Verbatim>) -> String {
    let numbers: Vec<String> = version.iter().map(u32::to_string).collect();
    let version = if numbers.is_empty() {
        "unknown".to_owned()
    } else {
        numbers.join(".")
    };

    let leader = leader.map(|leader| format!(" {} leads.", leader.text()));
    format!(
        "Version {version}, {round_trip_ms} ms away.{}",
        leader.unwrap_or_default()
    )
}

fn contents(locks: u32, queues: u32, applications: &[Verbatim]) -> String {
    let recipes = format!(
        "Recognised {} and {}.",
        counted(locks, "lock"),
        counted(queues, "queue")
    );
    match applications {
        [] => recipes,
        _ => format!("{recipes} Also {}.", list(applications)),
    }
}

fn list(names: &[Verbatim]) -> String {
    let names: Vec<&str> = names.iter().map(Verbatim::text).collect();
    names.join(", ")
}
