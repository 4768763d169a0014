//! Measures the time from a new waiter until its frame.

use std::error::Error;
use std::time::{Duration, Instant};

use tokio::time::{MissedTickBehavior, interval, timeout};
use zooscope_protocol::codec::{Codec, Message};
use zooscope_protocol::{View, ZnodePath};

use super::server::Server;
use super::session::Mode;
use crate::zookeeper::kazoo_contender;
use crate::{Console, TIMEOUT};

const LOCK: &str = "/locks/latency";
const CHANGE_INTERVAL: Duration = Duration::from_millis(10);

/// Looks for the waiter's name in the JSON, because the frames of two builds have different types.
pub async fn time_waiters(
    server: &Server,
    console: &Console,
    period: Duration,
) -> Result<Vec<Duration>, Box<dyn Error>> {
    let session = &server.sessions[0];
    session.create(LOCK, "", Mode::Persistent).await?;
    session.create(&contender(0), "", Mode::Ephemeral).await?;

    let mut stream = console.stream(Codec::Json).await;
    let path = ZnodePath::parse(LOCK)?;
    stream.subscribe(View::Lock { path }).await;

    let mut wait_for_contender = async |number: usize| {
        let name = kazoo_contender(number);
        let is_shown = |message| matches!(message, Message::Text(text) if text.contains(&name));
        let shown = async { while !is_shown(stream.next_message().await) {} };
        timeout(TIMEOUT, shown).await
    };
    wait_for_contender(0).await?;

    let mut ticks = interval(CHANGE_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let end = Instant::now() + period;
    let mut times = Vec::new();

    while Instant::now() < end {
        let number = times.len() + 1;
        let waiter = contender(number);

        ticks.tick().await;
        let sent = Instant::now();
        session.create(&waiter, "", Mode::Ephemeral).await?;
        wait_for_contender(number).await?;
        times.push(sent.elapsed());

        ticks.tick().await;
        session.delete(&waiter).await?;
    }

    session.delete(&contender(0)).await?;
    session.delete(LOCK).await?;
    Ok(times)
}

fn contender(number: usize) -> String {
    format!("{LOCK}/{}", kazoo_contender(number))
}
