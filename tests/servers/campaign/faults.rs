//! Random faults of an ensemble.

use std::ops::Range;
use std::time::Duration;

use harness::ensemble::Ensemble;
use harness::random::Random;
use harness::zookeeper::SESSION_TIMEOUT;
use harness::{eventually, print_line};
use zookeeper_client::{Acls, Client, Error};

use super::{LOCKS, LOGIN, RECOVERY_TIMEOUT};

/// The range of a fault's duration. The longer faults outlast the clients' session timeout of ten
/// seconds.
const DURATION_MS: Range<usize> = 5_000..20_000;
/// The duration of the first fault of each kind that loses a server. It is long enough for a wrong
/// statement to stay false for more than ten seconds.
const FIRST_LOSS_MS: Range<usize> = 12_000..14_000;
const FIRST_OTHER_MS: Range<usize> = 5_000..12_000;

#[derive(Debug, Clone, Copy)]
pub(super) enum Fault {
    LeaderKilled,
    ServerPaused,
    FollowerCutOff,
    QuorumLost,
    AclsTightened,
}

impl Fault {
    pub(super) const ALL: [Self; 5] = [
        Self::LeaderKilled,
        Self::ServerPaused,
        Self::FollowerCutOff,
        Self::QuorumLost,
        Self::AclsTightened,
    ];

    /// Picks the duration of a fault. `is_first` says whether this kind of fault happens for the
    /// first time, which in a short campaign is the only time.
    pub(super) fn duration(self, is_first: bool, random: &mut Random) -> Duration {
        let range = match self {
            _ if !is_first => DURATION_MS,
            Self::LeaderKilled | Self::ServerPaused | Self::QuorumLost => FIRST_LOSS_MS,
            Self::FollowerCutOff | Self::AclsTightened => FIRST_OTHER_MS,
        };
        Duration::from_millis(random.pick(range) as u64)
    }

    /// Causes the fault, ends it after `duration`, and waits until all servers serve. `own` has,
    /// for each console, the index of the server that it is connected to, if that is known.
    pub(super) async fn happen(
        self,
        duration: Duration,
        ensemble: &mut Ensemble,
        own: &[Option<usize>],
        random: &mut Random,
    ) {
        let followers = ensemble.followers().await;
        let leader = ensemble.leader().await;

        // This lets the fault last: it prints what is affected, and waits for `duration`.
        let last = async |target: String| {
            print_line(&format!(
                "{} {self:?} for {duration:?}: {target}",
                harness::clock::now()
            ));
            tokio::time::sleep(duration).await;
        };

        let servers = |indexes: &[usize]| {
            format!("servers {indexes:?}; {leader} leads, the consoles use {own:?}")
        };

        match self {
            Self::LeaderKilled => {
                ensemble.kill(leader);
                last(servers(&[leader])).await;
                ensemble.restart(leader).await;
            }
            Self::ServerPaused => {
                let server = random.pick(0..3);
                ensemble.pause(server);
                last(servers(&[server])).await;
                ensemble.resume(server);
            }
            Self::FollowerCutOff => {
                // The hardest case is a fault of the server that a console is connected to.
                let mut targets = followers.to_vec();
                targets.retain(|follower| own.contains(&Some(*follower)));
                if targets.is_empty() {
                    targets = followers.to_vec();
                }

                let follower = targets[random.pick(0..targets.len())];
                ensemble.cut_off(follower);
                last(servers(&[follower])).await;
                ensemble.heal();
            }
            Self::QuorumLost => {
                let survivor = random.pick(0..3);
                let killed = [(survivor + 1) % 3, (survivor + 2) % 3];
                killed.iter().for_each(|server| ensemble.kill(*server));
                last(servers(&killed)).await;
                for server in killed {
                    ensemble.restart(server).await;
                }
            }
            Self::AclsTightened => {
                // Retry, because the client gives up its connection if the server stalls for four
                // seconds.
                let connect = ensemble.servers[leader].connect();
                let hide = async || hide_members(&connect).await;
                let count = eventually("the members are private", RECOVERY_TIMEOUT, hide).await;
                last(format!("{count} holders and waiters")).await;
            }
        }

        ensemble.followers().await;
    }
}

/// Makes the current members of all locks private. Returns their number.
async fn hide_members(connect: &str) -> Result<usize, Error> {
    let client = Client::connector()
        .with_session_timeout(SESSION_TIMEOUT)
        .connect(connect)
        .await?;
    client.auth("digest", LOGIN.as_bytes()).await?;

    let mut count = 0;
    for lock in &LOCKS {
        for name in client.list_children(lock.path).await? {
            match client
                .set_acl(&format!("{}/{name}", lock.path), &Acls::creator_all(), None)
                .await
            {
                Ok(_) => count += 1,
                Err(Error::NoNode) => {}
                Err(error) => return Err(error),
            }
        }
    }

    Ok(count)
}
