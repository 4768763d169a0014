//! The configuration of a web shop in two environments, and the members of its services.

use serde_json::{Value, json};
use zookeeper_client::{Acls, CreateMode, Error};

use crate::client::{Client, Clients};

const CONFIG: &str = "/app/config";
const MEMBERS: &str = "/app/members";
/// The name of each service, and its number of members.
const SERVICES: [(&str, u8); 2] = [("checkout", 3), ("search", 2)];

pub(crate) fn start(clients: &Clients) {
    clients.spawn("deployer", |client| async move {
        write_settings(&client, "staging", staging_settings()).await?;
        write_settings(&client, "production", production_settings()).await?;
        std::future::pending().await
    });

    for (subnet, (service, count)) in (1..).zip(SERVICES) {
        for number in 1..=count {
            clients.spawn(format!("{service}-{number:02}"), move |client| {
                register(client, service, [subnet, number])
            });
        }
    }
}

/// A setting: its path below the environment's znode, and its value.
type Setting = (&'static str, Value);

fn common_settings() -> Vec<Setting> {
    vec![
        (
            "billing/invoices",
            json!({"currency": "EUR", "due_days": 14, "reminders": [7, 21]}),
        ),
        (
            "billing/retries",
            json!({"attempts": 5, "backoff_ms": 200, "jitter": true}),
        ),
        (
            "checkout/cart",
            json!({"max_items": 100, "expires_hours": 72}),
        ),
        (
            "checkout/payments",
            json!({"methods": ["card", "sepa", "invoice"], "timeout_ms": 8000}),
        ),
        (
            "features/gift-cards",
            json!({"enabled": true, "percent": 100}),
        ),
        (
            "mail/sender",
            json!({"from": "shop@example.com", "reply_to": null}),
        ),
        (
            "search/index",
            json!({"shards": 6, "languages": ["en", "de", "fr"]}),
        ),
    ]
}

fn staging_settings() -> Vec<Setting> {
    vec![
        (
            "billing/database",
            json!({"host": "db.staging.example.com", "port": 5432, "pool_size": 10, "tls": true}),
        ),
        (
            "features/one-click",
            json!({"enabled": true, "percent": 100}),
        ),
        (
            "features/recommendations",
            json!({"enabled": true, "percent": 50}),
        ),
        (
            "logging/level",
            json!({"root": "debug", "zookeeper": "warn"}),
        ),
    ]
}

fn production_settings() -> Vec<Setting> {
    vec![
        (
            "billing/database",
            json!({"host": "db.example.com", "port": 5432, "pool_size": 80, "tls": true}),
        ),
        (
            "checkout/rate-limit",
            json!({"per_minute": 600, "burst": 50}),
        ),
        ("features/one-click", json!({"enabled": true, "percent": 5})),
        (
            "logging/level",
            json!({"root": "info", "zookeeper": "warn"}),
        ),
    ]
}

/// Creates the settings of an environment. Existing znodes are kept, because the user may have
/// edited them.
async fn write_settings(
    client: &Client,
    environment: &str,
    own: Vec<Setting>,
) -> Result<(), Error> {
    let options = CreateMode::Persistent.with_acls(Acls::anyone_all());

    for (name, value) in common_settings().into_iter().chain(own) {
        let path = format!("{CONFIG}/{environment}/{name}");
        if let Some((directory, _)) = path.rsplit_once('/') {
            client.create_directory(directory).await?;
        }

        match client
            .zookeeper
            .create(&path, format!("{value:#}").as_bytes(), &options)
            .await
        {
            Ok(_) | Err(Error::NodeExists) => {}
            Err(error) => return Err(error),
        }
    }

    Ok(())
}

/// Registers a member of a service. Returns when the member's znode is deleted, so that the client
/// registers again.
async fn register(client: Client, service: &str, [subnet, host]: [u8; 2]) -> Result<(), Error> {
    let directory = format!("{MEMBERS}/{service}");
    client.create_directory(&directory).await?;

    let path = format!("{directory}/{}", client.name);
    let data = json!({"name": client.name, "address": format!("10.0.{subnet}.{host}:8443"), "version": "4.12.0"});
    let options = CreateMode::Ephemeral.with_acls(Acls::anyone_all());
    client
        .zookeeper
        .create(&path, data.to_string().as_bytes(), &options)
        .await?;

    client.wait_until_deleted(&path).await
}
