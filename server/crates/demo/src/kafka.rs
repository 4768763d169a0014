//! Stand-ins for three Kafka brokers, so that the demo has a known application. No Kafka runs:
//! these clients only register, elect a controller and keep the states of partitions, with the
//! znodes that Kafka 3.9.1 writes.

use std::time::UNIX_EPOCH;

use serde_json::{Map, Value, json};
use zookeeper_client::{Acls, CreateMode, Error};

use crate::client::{Client, Clients};

const BROKERS: &str = "/kafka/brokers/ids";
const TOPICS: &str = "/kafka/brokers/topics";
const CONTROLLER: &str = "/kafka/controller";
const CONTROLLER_EPOCH: &str = "/kafka/controller_epoch";

const BROKER_IDS: [u8; 3] = [1, 2, 3];
const TOPIC_NAMES: [&str; 3] = ["orders", "payments", "shipments"];
/// The ids of the brokers that hold each partition of a topic. The preferred leader comes first.
const REPLICAS: [[u8; 3]; 3] = [[1, 2, 3], [2, 3, 1], [3, 1, 2]];

pub(crate) fn start(clients: &Clients) {
    for id in BROKER_IDS {
        clients.spawn(format!("kafka-{id}"), move |client| run_broker(client, id));
    }
}

/// Runs one broker. Returns when the broker's znode is deleted, so that the client registers again.
/// A real broker would not register again.
async fn run_broker(client: Client, id: u8) -> Result<(), Error> {
    client.create_directory(BROKERS).await?;

    let path = format!("{BROKERS}/{id}");
    let registration = json!({
        "endpoints": [format!("PLAINTEXT://{}:9092", client.name)],
        "host": client.name,
        "port": 9092,
        "timestamp": timestamp(),
        "version": 5,
    });
    if !create(&client, &path, &registration, CreateMode::Ephemeral).await? {
        // The previous session of this broker has not expired yet.
        return Err(Error::NodeExists);
    }

    tokio::select! {
        result = client.wait_until_deleted(&path) => result,
        result = run_for_controller(&client, id) => result,
    }
}

/// The broker that creates the znode is the controller. All brokers watch it, and try again when it
/// is gone.
async fn run_for_controller(client: &Client, id: u8) -> Result<(), Error> {
    let session = client.zookeeper.session_id().0;

    loop {
        let claim = json!({"version": 2, "brokerid": id, "timestamp": timestamp(), "kraftControllerEpoch": -1});
        if create(client, CONTROLLER, &claim, CreateMode::Ephemeral).await? {
            increment_epoch(client).await?;
        }

        let (stat, watcher) = client.zookeeper.check_and_watch_stat(CONTROLLER).await?;
        let Some(stat) = stat else { continue };
        tokio::select! {
            _ = watcher.changed() => {}
            result = maintain_topics(client), if stat.ephemeral_owner == session => result?,
        }
    }
}

async fn increment_epoch(client: &Client) -> Result<(), Error> {
    let previous = read(client, CONTROLLER_EPOCH).await?;
    let epoch = previous.as_u64().unwrap_or(0) + 1;
    write(client, CONTROLLER_EPOCH, &json!(epoch)).await
}

/// Updates the partitions whenever a broker joins or leaves.
async fn maintain_topics(client: &Client) -> Result<(), Error> {
    let epoch = read(client, CONTROLLER_EPOCH).await?;

    loop {
        let (brokers, watcher) = client.zookeeper.list_and_watch_children(BROKERS).await?;
        for topic in TOPIC_NAMES {
            update_topic(client, topic, &brokers, &epoch).await?;
        }
        watcher.changed().await;
    }
}

async fn update_topic(
    client: &Client,
    name: &str,
    brokers: &[String],
    epoch: &Value,
) -> Result<(), Error> {
    let topic = format!("{TOPICS}/{name}");
    client.create_directory(TOPICS).await?;
    create(client, &topic, &assignment(), CreateMode::Persistent).await?;

    for (number, replicas) in REPLICAS.into_iter().enumerate() {
        let partition = format!("{topic}/partitions/{number}");
        client.create_directory(&partition).await?;

        let mut in_sync = replicas.to_vec();
        in_sync.retain(|id| brokers.contains(&id.to_string()));

        let path = format!("{partition}/state");
        let previous = read(client, &path).await?;
        if previous["isr"] == json!(in_sync) {
            continue;
        }

        let state = json!({
            "controller_epoch": epoch,
            "leader": in_sync.first().copied().map_or(-1, i32::from),
            "version": 1,
            "leader_epoch": previous["leader_epoch"].as_u64().map_or(0, |last| last + 1),
            "isr": in_sync,
        });
        write(client, &path, &state).await?;
    }

    Ok(())
}

fn assignment() -> Value {
    let partitions: Map<String, Value> = REPLICAS
        .iter()
        .enumerate()
        .map(|(number, replicas)| (number.to_string(), json!(replicas)))
        .collect();
    json!({"partitions": partitions, "adding_replicas": {}, "removing_replicas": {}, "version": 3})
}

/// Returns the Unix time in milliseconds as a string, as Kafka writes it.
fn timestamp() -> String {
    UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .as_millis()
        .to_string()
}

/// Creates a znode. Returns `false` if it already exists.
async fn create(
    client: &Client,
    path: &str,
    value: &Value,
    mode: CreateMode,
) -> Result<bool, Error> {
    let data = value.to_string();
    let options = mode.with_acls(Acls::anyone_all());

    match client
        .zookeeper
        .create(path, data.as_bytes(), &options)
        .await
    {
        Ok(_) => Ok(true),
        Err(Error::NodeExists) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Reads the data of a znode as JSON. Returns `Null` if the znode is missing or its data is not
/// JSON.
async fn read(client: &Client, path: &str) -> Result<Value, Error> {
    match client.zookeeper.get_data(path).await {
        Ok((data, _)) => Ok(serde_json::from_slice(&data).unwrap_or_default()),
        Err(Error::NoNode) => Ok(Value::Null),
        Err(error) => Err(error),
    }
}

async fn write(client: &Client, path: &str, value: &Value) -> Result<(), Error> {
    if !create(client, path, value, CreateMode::Persistent).await? {
        let data = value.to_string();
        client
            .zookeeper
            .set_data(path, data.as_bytes(), None)
            .await?;
    }

    Ok(())
}
