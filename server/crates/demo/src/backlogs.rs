//! Two queues that fall behind and recover every ten minutes, without ever being stuck. One loses
//! three of its five consumers, and one tenant floods the other.

use std::time::{Duration, Instant};

use serde_json::json;
use zookeeper_client::Error;

use crate::client::{Client, Clients};
use crate::locks::random_below;
use crate::queues::{consume_or_wait, put_unless_full};
use crate::story::Episode;

/// The console's configuration for the demo, in TOML. An explanation can name a tenant only if a
/// setting names that field.
pub const CONSOLE_CONFIG: &str = "[[recipe]]\npath = '/jobs/exports'\nfields = ['tenant']";

const EMAILS: &str = "/jobs/emails";
const EXPORTS: &str = "/jobs/exports";
const TENANTS: [&str; 4] = ["acme", "globex", "initech", "umbrella"];
const FLOODING_TENANT: &str = "globex";

/// The console may count a consumer for a minute after it has left, and then needs 45 seconds to
/// confirm the change.
const OUTAGE: Episode = Episode(60..230);
/// The flood lasts longer than its backlog takes to drain. Otherwise the console calls it a burst.
const FLOOD: Episode = Episode(90..270);

pub(crate) fn start(clients: &Clients) {
    let millis = Duration::from_millis;
    let started = Instant::now();

    // The outage leaves about 65 items, which five consumers work off in 70 seconds. With fewer
    // items, the console could not tell the growth from chance before the outage ends.
    clients.spawn("email-gateway", move |client| {
        produce(client, EMAILS, &TENANTS, millis(750), || true)
    });
    for number in 1..=5 {
        let is_running = move || number <= 2 || !OUTAGE.is_active(started.elapsed());
        clients.spawn(format!("email-sender-{number:02}"), move |client| {
            consume(client, EMAILS, millis(2_200), is_running)
        });
    }

    // The flood leaves about 80 items, which take two minutes to work off.
    clients.spawn("export-portal", move |client| {
        produce(client, EXPORTS, &TENANTS, millis(2_000), || true)
    });
    clients.spawn("export-api", move |client| {
        produce(
            client,
            EXPORTS,
            &[FLOODING_TENANT],
            millis(800),
            move || FLOOD.is_active(started.elapsed()),
        )
    });
    for number in 1..=2 {
        clients.spawn(format!("export-worker-{number:02}"), move |client| {
            consume(client, EXPORTS, millis(1_550), || true)
        });
    }
}

/// Adds an item for each tenant in turn.
async fn produce(
    client: Client,
    queue: &str,
    tenants: &[&str],
    interval: Duration,
    is_running: impl Fn() -> bool,
) -> Result<(), Error> {
    for tenant in tenants.iter().cycle() {
        if is_running() {
            let item = json!({"tenant": tenant, "order": 100_000 + random_below(900_000)});
            put_unless_full(&client, queue, &item.to_string()).await?;
        }
        tokio::time::sleep(with_jitter(interval)).await;
    }

    Ok(())
}

/// Runs a consumer from its start until its next shutdown. It finishes its item first, and its
/// session ends when this function returns.
async fn consume(
    client: Client,
    queue: &str,
    work_time: Duration,
    is_running: impl Fn() -> bool,
) -> Result<(), Error> {
    while !is_running() {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }

    let locks = format!("{queue}-locks");
    client.create_directory(queue).await?;
    client.create_directory(&locks).await?;
    while is_running() {
        consume_or_wait(&client, queue, Some(&locks), with_jitter(work_time)).await?;
    }

    Ok(())
}

/// Varies a time by up to 30 %. With fixed times, the same idle consumer could miss every item, and
/// the console would not count it.
fn with_jitter(time: Duration) -> Duration {
    time * (70 + random_below(61)) / 100
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outage_and_flood_return_every_ten_minutes() {
        let active_minutes = |episode: &Episode| {
            let is_active = |minute: &u64| episode.is_active(Duration::from_mins(*minute));
            Vec::from_iter((0..20).filter(is_active))
        };

        assert_eq!(active_minutes(&OUTAGE), [1, 2, 3, 11, 12, 13]);
        assert_eq!(active_minutes(&FLOOD), [2, 3, 4, 12, 13, 14]);
    }
}
