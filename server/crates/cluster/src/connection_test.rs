//! Tests the connection settings of a cluster by opening a session on each server and mirroring the
//! tree for a few seconds. The test never writes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use zooscope_host::clock::Clock;
use zooscope_model::Revision;
use zooscope_model::views::Query as _;
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::cluster::connection_test::{ConnectCause, ConnectionCheck};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::stream::view::{ApplicationsQuery, OverviewQuery};
use zooscope_protocol::{AclEntry, ClusterStatus, ZnodePath};

use crate::demand::Demand;
use crate::memory::MemoryBudget;
use crate::mirror;
use crate::options::Options;
use crate::zookeeper::{
    ConnectOptions, ConnectionState, Credentials, Error, Server, SessionHandle, SrvrAnswer,
};

const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit for each reading step of the test: the first request, the search for an ACL, and
/// the scan.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_SAMPLED_ACLS: usize = 200;
const MAX_APPLICATIONS: usize = 20;
const READ_PERMISSION: u32 = 1;

/// A server that has opened a session.
struct Probe {
    server: Server,
    session: SessionHandle,
    round_trip: Duration,
    is_leader: bool,
    /// The failed check if this session cannot read the root.
    root_failure: Option<ConnectionCheck>,
}

/// Tests the connection settings, which takes at most 25 s. `digest_id` is the id under which the
/// digest password appears in ACLs.
pub async fn test_connection(
    mut options: Options,
    digest_id: Option<&str>,
    memory: Arc<MemoryBudget>,
    clock: Clock,
) -> Vec<ConnectionCheck> {
    let (probes, mut checks) = probe_servers(&options.access).await;
    let Some(nearest) = probes.first() else {
        return checks;
    };

    checks.extend(
        options
            .access
            .tls
            .is_some()
            .then_some(ConnectionCheck::Encrypted),
    );
    checks.extend(
        options
            .has_unencrypted_password
            .then_some(ConnectionCheck::PasswordUnencrypted),
    );
    if let Some(failure) = &nearest.root_failure {
        checks.push(failure.clone());
        return checks;
    }

    options.access.connect = options.access.connect.with_only(&nearest.server);
    options.read_rate.is_adaptive = false;
    let options = Arc::new(options);

    let (login, revision, clients) = tokio::join!(
        check_login(&nearest.session, &options.access, digest_id),
        scan(options.clone(), memory, clock),
        nearest.session.ask_server("cons"),
    );

    // The console learns the addresses of clients from `cons`, which a server may not allow.
    let lacks_clients = clients.is_some_and(|answer| answer.contains("not in the whitelist"));
    checks.extend(login);
    checks.push(describe_tree(&revision));
    checks.extend(
        revision
            .info
            .has_private_znodes
            .then_some(ConnectionCheck::PrivateZnodes),
    );
    checks.extend(lacks_clients.then_some(ConnectionCheck::ClientsUnknown));
    checks
}

/// Tries to open a session on each server. The returned probes are sorted with the nearest server
/// first.
async fn probe_servers(access: &ConnectOptions) -> (Vec<Probe>, Vec<ConnectionCheck>) {
    let results = join_all(access.connect.servers().map(|server| probe(access, server))).await;

    let mut probes = Vec::new();
    let mut failures = BTreeMap::<ConnectCause, Vec<Verbatim>>::new();
    for (server, result) in access.connect.servers().zip(results) {
        match result {
            Ok(probe) => probes.push(probe),
            Err(cause) => failures
                .entry(cause)
                .or_default()
                .push(Verbatim::new(server.to_string())),
        }
    }
    probes.sort_by_key(|probe| probe.round_trip);

    let leader = probes.iter().find(|probe| probe.is_leader);
    let answering = probes
        .first()
        .map(|nearest| ConnectionCheck::ServersAnswer {
            count: probes.len() as u32,
            total: access.connect.servers().len() as u32,
            version: version_numbers(&nearest.session),
            round_trip_ms: nearest.round_trip.as_millis().max(1) as u64,
            leader: leader.map(|leader| Verbatim::new(leader.server.to_string())),
        });

    let is_fatal = probes.is_empty();
    let failing = failures
        .into_iter()
        .map(|(cause, servers)| ConnectionCheck::ServersFail {
            servers,
            cause,
            is_fatal,
        });
    (probes, answering.into_iter().chain(failing).collect())
}

async fn probe(access: &ConnectOptions, server: &Server) -> Result<Probe, ConnectCause> {
    let access = ConnectOptions {
        connect: access.connect.with_only(server),
        ..access.clone()
    };
    let session = SessionHandle::probe(&access, SESSION_TIMEOUT).await?;
    if session.connection_state() == ConnectionState::ReadOnly {
        return Err(ConnectCause::NoQuorum);
    }

    let started = Instant::now();
    let root = timeout(READ_TIMEOUT, session.data(&ZnodePath::root())).await;
    let round_trip = started.elapsed();

    let chroot = Verbatim::new(session.chroot().as_str());
    let root_failure = match root.unwrap_or(Err(Error::NoAnswer)) {
        Ok(_) => None,
        Err(Error::NoNode) => Some(ConnectionCheck::ChrootMissing { chroot }),
        Err(Error::NoAuth) => Some(ConnectionCheck::ChrootUnreadable { chroot }),
        Err(error) => return Err(error.connect_cause()),
    };

    let status = session.ask_server("srvr").await.unwrap_or_default();
    Ok(Probe {
        server: server.clone(),
        session,
        round_trip,
        is_leader: SrvrAnswer::parse(&status).mode() == Some("leader"),
        root_failure,
    })
}

fn version_numbers(session: &SessionHandle) -> Vec<u32> {
    let version = session.software().version.as_deref().unwrap_or_default();
    let numbers = version.split('.').map_while(|part| part.parse::<u8>().ok());
    numbers.take(3).map(u32::from).collect()
}

async fn check_login(
    session: &SessionHandle,
    access: &ConnectOptions,
    digest_id: Option<&str>,
) -> Option<ConnectionCheck> {
    match access.credentials.as_ref()? {
        Credentials::DigestMd5 { user, .. } => Some(ConnectionCheck::SaslAccepted {
            user: Verbatim::new(user),
        }),
        Credentials::Digest { user, .. } => {
            let found = timeout(READ_TIMEOUT, find_matching_acl(session, digest_id?)).await;
            Some(match found {
                Ok(true) => ConnectionCheck::DigestConfirmed {
                    user: Verbatim::new(user),
                },
                _ => ConnectionCheck::DigestUnconfirmed,
            })
        }
        Credentials::Kerberos(_) => None,
    }
}

/// Searches the tree breadth-first for an ACL that confirms the digest password. ZooKeeper accepts
/// any digest password at login, so only an ACL can show that it is right.
async fn find_matching_acl(session: &SessionHandle, digest_id: &str) -> bool {
    let mut pending = VecDeque::from([ZnodePath::root()]);
    let mut budget = MAX_SAMPLED_ACLS;

    while let Some(path) = pending.pop_front() {
        let Ok((acl, stat)) = session.acl_and_stat(&path).await else {
            continue;
        };
        if proves_password(&acl, digest_id) {
            return true;
        }

        if budget > 0 && stat.num_children > 0 {
            // Take only some of the children, so that one large directory does not use up the whole
            // search.
            let mut names = session.children(&path).await.unwrap_or_default();
            names.truncate(budget.div_ceil(2));
            budget -= names.len();
            pending.extend(names.iter().filter_map(|name| path.child(name).ok()));
        }
    }
    false
}

/// Returns whether the ACL of a readable znode proves that the digest password is right.
///
/// Normally the ACL must contain `digest_id`. But a session without ADMIN permission sees `x` in
/// place of each hash. In that case it is enough that only digest entries grant READ, and that one
/// of them names this user.
fn proves_password(acl: &[AclEntry], digest_id: &str) -> bool {
    let is_digest = |entry: &AclEntry| entry.scheme == "digest";
    if acl
        .iter()
        .any(|entry| is_digest(entry) && entry.id == digest_id)
    {
        return true;
    }

    let user = digest_id.split(':').next();
    let mut readers = acl
        .iter()
        .filter(|entry| entry.permissions & READ_PERMISSION != 0);
    readers.clone().all(is_digest) && readers.any(|entry| entry.id.strip_suffix(":x") == user)
}

async fn scan(options: Arc<Options>, memory: Arc<MemoryBudget>, clock: Clock) -> Arc<Revision> {
    let (writer, mirror) = mirror::create(&options, clock);
    let (_reporter, reports) = watch::channel(Arc::default());

    let stop = CancellationToken::new();
    let _stop_on_drop = stop.clone().drop_guard();
    tokio::spawn(mirror::follow(
        options,
        writer,
        memory,
        Demand::default(),
        reports,
        None,
        stop,
    ));

    mirror
        .wait_for(READ_TIMEOUT, |revision| {
            matches!(
                revision.info.status,
                ClusterStatus::Live | ClusterStatus::TooLarge
            )
        })
        .await
}

fn describe_tree(revision: &Revision) -> ConnectionCheck {
    if revision.info.status == ClusterStatus::TooLarge {
        return ConnectionCheck::TreeTooLarge;
    }

    let znodes = revision.info.znodes;
    if revision.info.status != ClusterStatus::Live {
        return ConnectionCheck::TreePartlyRead { znodes };
    }

    let overview = OverviewQuery::default().answer(revision, &Unrestricted);
    let applications = ApplicationsQuery {
        text: "",
        limit: MAX_APPLICATIONS,
    };
    let applications = applications
        .answer(revision, &Unrestricted)
        .items
        .into_iter();
    let names: BTreeSet<String> = applications
        .filter_map(|application| application.name)
        .collect();

    ConnectionCheck::TreeRead {
        znodes,
        locks: overview.locks,
        queues: overview.queues,
        applications: names.into_iter().map(Verbatim::new).collect(),
    }
}
