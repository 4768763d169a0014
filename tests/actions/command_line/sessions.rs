//! Commands and consoles close their ZooKeeper sessions, so that none expires after they have
//! ended.

use std::process::Stdio;

use harness::console::{binary, run_command};
use harness::zookeeper::{self, PrivateZooKeeper, long_session_options};
use harness::{Console, TIMEOUT, eventually};
use rustix::process::{Pid, Signal, kill_process};

async fn session_count(server: &PrivateZooKeeper) -> u32 {
    let metrics = server.four_letter_word("mntr").await.unwrap();
    let (_, rest) = metrics.split_once("zk_global_sessions").expect(&metrics);
    rest.split_whitespace().next().unwrap().parse().unwrap()
}

/// Asserts that no session is left, long before one could expire.
async fn assert_no_session(server: &PrivateZooKeeper, after: &str) {
    eventually(after, TIMEOUT / 4, async || {
        match session_count(server).await {
            0 => Ok(()),
            left => Err(format!("{left} sessions are left")),
        }
    })
    .await;
}

#[tokio::test]
async fn no_session_outlives_its_process() {
    let server = zookeeper::start(long_session_options()).await;
    let connect = server.connect();

    for (command, expected) in [("ls /", 0), ("locks", 0), ("get /missing", 1)] {
        let line = format!("{command} --zookeeper {connect}");
        let (code, output) = run_command(&Vec::from_iter(line.split(' '))).await;
        assert_eq!(code, Some(expected), "{output}");
        assert_no_session(&server, command).await;
    }

    for (command, signal) in [("watch /", Signal::INT), ("locks --watch", Signal::TERM)] {
        let mut process = tokio::process::Command::from(harness::command(binary()));
        process
            .args(command.split(' '))
            .args(["--zookeeper", &connect]);
        process.stdout(Stdio::null()).stderr(Stdio::null());
        let mut process = process.kill_on_drop(true).spawn().unwrap();
        eventually("the command has a session", TIMEOUT, async || {
            (session_count(&server).await > 0).then_some(()).ok_or(())
        })
        .await;

        let pid = Pid::from_raw(process.id().unwrap().cast_signed()).unwrap();
        kill_process(pid, signal).unwrap();
        let exit = tokio::time::timeout(TIMEOUT, process.wait()).await;
        exit.expect("the signal ends the command").unwrap();
        assert_no_session(&server, command).await;
    }

    let mut console = Console::start_live(&connect).await;
    console.stop().await;
    assert_no_session(&server, "the console has stopped").await;
}
