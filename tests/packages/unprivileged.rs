//! The console as `nobody` on a read-only file system, as the packages run it.

use harness::console::{binary, run_command, run_command_with_env};
use harness::queue_fixture::{create_items, dead_letter_action};
use harness::zookeeper::{self, options};
use harness::{Console, TIMEOUT};

#[tokio::test]
async fn console_acts_without_privileges() {
    let zookeeper = zookeeper::start(options()).await;
    let console = Console::start_sandboxed(&zookeeper.connect()).await;

    // The test runs as root, which the console treats like any other foreign user.
    assert_eq!(console.get("/clusters").await.status, 401);
    let key = std::fs::read_to_string(console.data_dir().join("access-key")).unwrap();
    let admin = console.with_headers(&[("authorization", &format!("Bearer {key}"))]);
    admin.wait_until_live(TIMEOUT).await;

    let read_proc =
        |file: &str| std::fs::read_to_string(format!("/proc/{}/{file}", console.pid())).unwrap();
    let status = read_proc("status");

    let line = |key: &str| {
        let line = status
            .lines()
            .find_map(|line| line.strip_prefix(key))
            .unwrap_or_else(|| panic!("{status}"));
        line.split_whitespace()
            .next()
            .unwrap_or_default()
            .to_owned()
    };

    assert_ne!(line("Uid:"), "0", "{status}");
    for key in ["CapEff:", "CapPrm:"] {
        assert_eq!(line(key).trim_start_matches('0'), "", "{key} {status}");
    }

    assert_eq!(line("CapBnd:").trim_start_matches('0'), "", "{status}");
    assert_eq!(line("NoNewPrivs:"), "1", "{status}");
    let mounts = read_proc("mountinfo");
    // In each line, the fifth field is the mount point and the sixth has its options.
    let root = mounts
        .lines()
        .find(|line| line.split(' ').nth(4) == Some("/"))
        .unwrap();
    assert!(
        root.split(' ')
            .nth(5)
            .is_some_and(|options| options.split(',').any(|option| option == "ro")),
        "{root}"
    );

    let client = zookeeper::client(&zookeeper.connect()).await;
    create_items(&client, "/confined/queue", "item", 2).await;
    let items = admin.wait_for_items("/confined/queue", 2).await;
    admin.execute_action(&dead_letter_action(&items[0])).await;

    let data_dir = console.data_dir();
    let variables = [("ZOOSCOPE_DATA_DIR", data_dir.to_str().unwrap())];
    let queues = ["queues", "--url", &console.url("")];
    let (code, output) = run_command(&queues).await;
    assert!(
        code == Some(2) && output.contains("zooscope link"),
        "{output}"
    );
    let (code, output) = run_command_with_env(&queues, &variables).await;
    assert!(
        code == Some(0) && output.contains("/confined/queue"),
        "{output}"
    );

    let (code, output) = run_command(&[
        "audit",
        "verify",
        "--data-dir",
        console.data_dir().to_str().unwrap(),
    ])
    .await;
    assert_eq!(code, Some(0), "{output}");
    console.assert_no_panic();
}

#[test]
fn user_without_a_home_must_choose_a_data_folder() {
    for (flags, code) in [(&[][..], 2), (&["--data-dir", "/data"][..], 0)] {
        // As in a container, this user is not in /etc/passwd.
        let mut command = harness::command("unshare");
        command.arg("--map-user=54321").arg(binary());
        command.arg("check-config").args(flags);
        command.env_remove("HOME").env_remove("XDG_DATA_HOME");

        let output = command.output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{error}");
        assert_eq!(error.contains("no home folder"), code == 2, "{error}");
    }
}
