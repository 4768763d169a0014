//! Mistakes in the configuration that would remove a protection or print a secret.

use harness::Console;
use harness::console::{CLUSTER, NO_ZOOKEEPER, run_command, run_command_with_env, run_with_config};

fn masked_cluster(name: &str, masked: &str) -> String {
    format!(
        "[[cluster]]\nname = '{name}'\nzookeeper = '{NO_ZOOKEEPER}'\n[[mask]]\ncluster = '{masked}'\npath = '/secrets/**'\n"
    )
}

#[tokio::test]
async fn mask_for_missing_cluster_stops_the_start() {
    for command in ["serve", "check-config"] {
        let (code, output) = run_with_config(command, &masked_cluster("prod", "prd")).await;
        assert!(
            code == Some(2) && output.contains("mask.cluster") && output.contains("`prd`"),
            "{output}"
        );
    }
}

#[tokio::test]
async fn reload_keeps_the_masks_of_running_clusters() {
    let console = Console::start_configured(&masked_cluster(CLUSTER, CLUSTER)).await;
    console.reload_config(&masked_cluster(CLUSTER, "prd"));
    console
        .wait_for_log("`prd` matches none of the clusters", 1)
        .await;

    assert!(
        !console.log().contains("configuration reloaded"),
        "{}",
        console.log()
    );

    // When one reload renames a cluster and its mask, both changes take effect together.
    console.reload_config(&masked_cluster("renamed", "renamed"));
    console.wait_for_log("configuration reloaded", 1).await;
    assert_eq!(console.get("/clusters/test/locks").await.status, 404);
    assert_eq!(console.get("/clusters/renamed/locks").await.status, 200);
}

#[tokio::test]
async fn errors_do_not_print_misplaced_secrets() {
    let webhook = "https://hooks.example/canary";
    for (name, value, key) in [
        ("ALERT", webhook, "alert"),
        ("ALERT__0", webhook, "alert.0"),
        ("ALERT__0__FORMAT", webhook, "alert.0.format"),
        ("ALERT__0__URL_FILE", webhook, "alert.url_file"),
        ("ALERT__0__URL", "4711004711", "alert.0.url"),
        ("AUTH__USER", "canary, expected \"canary\"", "auth.user"),
        ("AUTH__USERS_FILE", "ann:canary", "auth.users_file"),
        (
            "CLUSTER__0__ADMIN",
            "http://ann:canary@{host}:8080/commands",
            "cluster.admin",
        ),
        ("CLUSTER__0__ADMIN", "ann:canary@host", "cluster.admin"),
        ("CLUSTER__0__ZOOKEEPER", "ann:canary@host:2181", "cluster"),
        (
            "CLUSTER__0__ZOOKEEPER",
            "zookeeper://host:2181?username=ann&password=canary",
            "cluster",
        ),
    ] {
        let name = format!("ZOOSCOPE__{name}");
        let variables = [
            ("ZOOSCOPE__CLUSTER__0__ZOOKEEPER", NO_ZOOKEEPER),
            (name.as_str(), value),
        ];
        let (code, output) = run_command_with_env(&["check-config"], &variables).await;
        assert!(
            code == Some(2) && output.contains(&format!("{key}: ")),
            "{name}: {output}"
        );

        assert!(
            !output.contains("canary") && !output.contains(value),
            "{name}: {output}"
        );
    }
}

#[tokio::test]
async fn parameter_of_a_dubbo_address_is_no_cluster_name() {
    let check = async |flag| run_command(&["check-config", "--zookeeper", flag]).await;

    for flag in [
        "zookeeper://a:1?backup=b:2",
        "prod=zookeeper://a:1?backup=b:2",
    ] {
        let (code, output) = check(flag).await;
        assert_eq!(code, Some(0), "{output}");
    }

    let (code, output) = check("zookeeper://a:1?password=canary").await;
    assert!(
        code == Some(2) && output.contains("write `a:1`") && !output.contains("canary"),
        "{output}"
    );
}
