//! Opens the ZooKeeper sessions in which actions are checked and executed, and reads many znodes
//! through them in chunks.

use std::time::Duration;

use zooscope_cluster::zookeeper::{Error, Reaction, SessionHandle};
use zooscope_host::error_chain;
use zooscope_protocol::action::refusal::ExecutionRefusal;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::{Refusal, RefusalCode, Stat, ZnodePath};

use crate::config::Cluster;

pub(super) const SESSION_TIMEOUT: Duration = Duration::from_secs(6);
/// The approximate limit on the data in one answer from ZooKeeper.
const MAX_READ_BYTES: usize = 1024 * 1024;
const MAX_READS: usize = 1_000;

pub(super) type ZnodeRead = Result<(Option<Vec<u8>>, Stat), Error>;

/// Opens a session with the permissions for actions, on a writable server that is up to date with
/// the leader.
pub(super) async fn open_session(cluster: &Cluster) -> Result<SessionHandle, Error> {
    let mut attempts_left = cluster.action_access.connect.servers().len();
    loop {
        let session = SessionHandle::open_writable(&cluster.action_access, SESSION_TIMEOUT).await?;
        attempts_left -= 1;
        match session.sync().await {
            // The server may have just lost its leader. The client picks the next one at random.
            Err(error) if error.reaction() == Reaction::NewSession && attempts_left > 0 => {}
            result => return result.map(|()| session),
        }
    }
}

/// Reads znodes in chunks of a bounded size, and passes each znode to `receive`, in order. Each
/// path comes with the expected size of its data.
pub(super) async fn read_in_chunks(
    session: &SessionHandle,
    mut znodes: &[(ZnodePath, i32)],
    mut receive: impl FnMut(&ZnodePath, ZnodeRead),
) -> Result<(), Error> {
    while !znodes.is_empty() {
        let mut bytes = 0;
        let fitting = znodes.iter().take(MAX_READS).take_while(|(_, size)| {
            bytes += usize::try_from(*size).unwrap_or(0);
            bytes <= MAX_READ_BYTES
        });

        let (chunk, rest) = znodes.split_at(fitting.count().max(1));
        let paths: Vec<_> = chunk.iter().map(|(path, _)| path.clone()).collect();
        for (path, read) in paths.iter().zip(session.read_all(&paths).await?) {
            receive(path, read);
        }
        znodes = rest;
    }

    Ok(())
}

/// Whether a refusal is about the connection to ZooKeeper, and says nothing about the znodes of the
/// batch. A job must not go on without such a batch.
pub(super) fn is_transient(refusal: &Refusal) -> bool {
    matches!(
        refusal.code,
        RefusalCode::Unreachable | RefusalCode::Overloaded | RefusalCode::ZookeeperLogin
    )
}

/// The refusal for a request that failed before anything was written.
pub(super) fn request_refusal(error: Error) -> Refusal {
    if error.reaction() != Reaction::Accept {
        tracing::warn!(error = %error_chain(&error), "an action failed before it wrote anything");
    }

    Refusal::from(match error {
        Error::NoNode => ExecutionRefusal::ZnodeVanished,
        Error::BadVersion => ExecutionRefusal::VersionOutdated,
        Error::NoAuth => ExecutionRefusal::AclForbids,
        error => ExecutionRefusal::RequestFailed {
            code: error.refusal_code(),
            error: Verbatim::new(error.to_string()),
        },
    })
}
