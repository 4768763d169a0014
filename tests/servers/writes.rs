//! Actions on ensembles with a read-only member.

use harness::ensemble::{Ensemble, Topology};
use harness::zookeeper::{Options, SESSION_TIMEOUT};
use harness::{Console, TIMEOUT, eventually};
use zooscope::zookeeper::{ConnectOptions, ConnectString, SessionHandle};
use zooscope_protocol::action::{Create, CreateMode};
use zooscope_protocol::{Action, Bytes, ZnodePath};

fn create(path: &str, mode: CreateMode) -> Action {
    Action::Create(Create { path: ZnodePath::parse(path).unwrap(), data: Bytes(b"new".to_vec()), mode })
}

#[tokio::test]
async fn actions_skip_a_read_only_member() {
    let options = Options { java: vec!["-Dreadonlymode.enabled=true".to_owned()], ..Ensemble::options() };
    let mut ensemble = Ensemble::start_with(options, Topology { proxied: true, ..Topology::default() }).await;
    let [isolated, _] = ensemble.followers().await;
    ensemble.cut_off(isolated);
    ensemble.restart(isolated).await;
    eventually("the member is read-only", TIMEOUT, async || match ensemble.mode(isolated).await {
        Some(mode) if mode == "read-only" => Ok(()),
        mode => Err(mode),
    })
    .await;

    // The client picks a server at random, so one action proves nothing.
    let console = Console::start_live(&ensemble.connect()).await;
    for number in 0..15 {
        console.execute_action(&create(&format!("/znode-{number}"), CreateMode::Persistent)).await;
    }

    let connect = ConnectString::parse(&ensemble.servers[isolated].connect()).unwrap();
    let options = ConnectOptions { connect, tls: None, credentials: None, max_reply_bytes: 1024 * 1024 };
    let error = SessionHandle::open_writable(&options, SESSION_TIMEOUT).await.unwrap_err().to_string();
    assert!(error.contains("has no quorum and is read-only"), "{error}");
}
