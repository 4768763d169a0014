//! Reads the recorded past.

use zookeeper_client::Client;
use zooscope_protocol::api::LockBody;
use zooscope_protocol::fact::gap::GapCauseCode;
use zooscope_protocol::history::RecordedPeriod;
use zooscope_protocol::{Lock, Timestamp};

use crate::zookeeper::{self, EPHEMERAL, kazoo_contender};
use crate::{Console, TIMEOUT, eventually};

/// The lock that these functions use.
pub const LOCK: &str = "/past/lock";

/// Waits until the console records without a gap.
pub async fn wait_for_recording(console: &Console) -> RecordedPeriod {
    eventually("the console records", TIMEOUT, async || {
        let period: RecordedPeriod = console.get_json("/clusters/test/history").await;
        let is_recording =
            period.since.is_some() && period.gaps.iter().all(|gap| gap.until.is_some());
        if is_recording {
            Ok(period)
        } else {
            Err(period)
        }
    })
    .await
}

pub async fn lock_at(console: &Console, at: Timestamp) -> Lock {
    let url = format!("/clusters/test/locks/at?path={LOCK}&at={at}");
    // Retry, because the recorder may not have written that moment yet.
    console.wait_for_json::<LockBody>(&url, |_| true).await.lock
}

pub fn sessions(lock: &Lock) -> Vec<String> {
    let members = lock.holders.iter().chain(&lock.waiters);
    members
        .filter_map(|member| Some(member.session?.to_string()))
        .collect()
}

pub async fn sessions_at(console: &Console, at: Timestamp) -> Vec<String> {
    sessions(&lock_at(console, at).await)
}

pub async fn wait_for_gap(console: &Console, cause: &str) {
    eventually(&format!("a gap says `{cause}`"), TIMEOUT, async || {
        let period: RecordedPeriod = console.get_json("/clusters/test/history").await;
        if period
            .gaps
            .iter()
            .any(|gap| gap.cause.to_string().contains(cause))
        {
            Ok(())
        } else {
            Err(period)
        }
    })
    .await;
}

/// Takes [`LOCK`] with this client, and returns the path of the holder's znode.
pub async fn hold_lock(client: &Client) -> String {
    let holder = format!("{LOCK}/{}", kazoo_contender(0));
    zookeeper::put(client, LOCK, b"").await;
    client.create(&holder, b"", &EPHEMERAL).await.unwrap();
    holder
}

/// Lets the first client hold the lock, and the second one wait for it.
pub async fn block_lock(clients: &[Client; 2], lock: &str) {
    zookeeper::put(&clients[0], lock, b"").await;
    for (number, client) in clients.iter().enumerate() {
        client
            .create(
                &format!("{lock}/{}", kazoo_contender(number)),
                b"",
                &EPHEMERAL,
            )
            .await
            .unwrap();
    }
}

/// Waits until the recording has a gap and runs again. Returns the causes of all gaps, the oldest
/// first.
pub async fn wait_for_gap_causes(console: &Console) -> Vec<GapCauseCode> {
    let has_resumed =
        |period: &RecordedPeriod| period.gaps.last().is_some_and(|gap| gap.until.is_some());
    let period = console
        .wait_for_json("/clusters/test/history", has_resumed)
        .await;
    period.gaps.iter().map(|gap| gap.cause.code()).collect()
}
