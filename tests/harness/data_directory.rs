//! Data directories that real ZooKeeper servers have written.

use std::path::{Path, PathBuf};
use std::process::Command;

use futures::{StreamExt as _, stream};
use zookeeper_client::Client;

use crate::zookeeper::{self, Options, PrivateZooKeeper};

/// An unpacked archive of `server/crates/replay/tests/fixtures`. It is removed on drop.
#[derive(Debug)]
pub struct DataDirectory {
    folder: tempfile::TempDir,
    name: String,
}

/// Unpacks a fixture, such as `incident-3.8`.
pub fn data_directory(name: &str) -> DataDirectory {
    let folder = tempfile::tempdir().expect("a directory");
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!(
        "../server/crates/replay/tests/fixtures/{name}.tar.gz"
    ));

    let mut tar = Command::new("tar");
    tar.args(["--no-same-owner", "-xzf"]).arg(archive);
    crate::run(tar.arg("-C").arg(folder.path()));

    DataDirectory {
        folder,
        name: name.to_owned(),
    }
}

/// Returns a killed server whose log has too many transactions for the console to read at once.
///
/// The first transactions create and delete `/tenants`, including `/tenants/acme/plan` with the
/// data `gold`. Before that deletion, another session deletes one child. The bulk of the
/// transactions set `/counter`.
pub async fn long_data_directory() -> PrivateZooKeeper {
    let extra = vec!["snapCount=4000".to_owned(), "preAllocSize=64".to_owned()];
    let mut server = zookeeper::start(Options {
        extra,
        ..zookeeper::options()
    })
    .await;
    let client = zookeeper::client(&server.connect()).await;

    zookeeper::put(&client, "/tenants/acme/plan", b"gold").await;
    zookeeper::put(&client, "/counter", b"").await;

    let other = zookeeper::client(&server.connect()).await;
    zookeeper::put(&other, "/tenants/beta", b"").await;
    other
        .delete("/tenants/beta", None)
        .await
        .expect("a znode is deleted");

    for path in ["/tenants/acme/plan", "/tenants/acme", "/tenants"] {
        client.delete(path, None).await.expect("a znode is deleted");
    }

    // The growth of `/deep` is spread over all its children, whereas `/jobs` grows in only one
    // child.
    for number in 0..40 {
        zookeeper::put(&client, &format!("/deep/{number}/value"), b"0123456789").await;
        zookeeper::put(&client, &format!("/jobs/mail/{number}"), b"12345").await;
    }
    zookeeper::put(&client, "/jobs/mail", b"123").await;

    count_up(&client).await;
    server.kill9();
    server
}

/// Writes `/counter` 30,000 times. That is more transactions than a command reads back when it
/// shows a single moment.
pub async fn count_up(client: &Client) {
    let write = async |number: u32| {
        let written = client
            .set_data("/counter", number.to_string().as_bytes(), None)
            .await;
        written.expect("the data is replaced");
    };
    stream::iter(1..=30_000)
        .for_each_concurrent(200, write)
        .await;
}

impl DataDirectory {
    /// The folder with `truth.json` and one folder for each server.
    pub fn path(&self) -> PathBuf {
        self.folder.path().join(&self.name)
    }

    /// What the live server and its clients reported.
    pub fn truth(&self) -> serde_json::Value {
        let text = std::fs::read_to_string(self.path().join("truth.json")).expect("truth.json");
        serde_json::from_str(&text).expect("JSON")
    }
}
