//! Tests that the console and its commands do not trust their surroundings: files in the current
//! folder, a proxy, or another site.

use harness::console::{NO_ZOOKEEPER, run_command_with_env};
use harness::laptop::Laptop;
use harness::malicious_site::MaliciousSite;
use harness::requirements::python_packages;
use harness::{Console, Fixture, write_private_file, zookeeper};
use serde_json::json;
use zooscope_protocol::api::cluster_settings::ClusterList;

#[tokio::test]
async fn relative_paths_start_at_the_configuration() {
    let laptop = Laptop::create();
    let config = "data_dir = 'data'\n[[alert]]\nurl_file = 'url'";
    let file = write_private_file(laptop.home(), "zooscope.toml", config);
    write_private_file(laptop.home(), "url", "https://own.example");
    write_private_file(&laptop.work(), "url", "https://planted.example");

    let check = laptop.start(&format!("check-config --config {}", file.display()));
    let (code, output) = check.wait_for_exit().await;
    assert!(
        code == Some(0) && output.contains("alerts to own.example"),
        "{output}"
    );

    let console = laptop.start("--config ../zooscope.toml --listen 127.0.0.1:0");
    console.wait_until_serving().await;
    assert!(laptop.home().join("data/audit.db").exists());
    assert!(!laptop.work().join("data").exists());
}

#[tokio::test]
async fn zoo_cfg_does_not_lead_to_the_current_folder() {
    let laptop = Laptop::create();
    let file = write_private_file(laptop.home(), "zoo.cfg", "dataDir=data");
    let planted = laptop.work().join("data/version-2");
    std::fs::create_dir_all(&planted).unwrap();
    write_private_file(&planted, "log.1", "");

    let command = laptop.start(&format!("locks --from {}", file.display()));
    let (code, output) = command.wait_for_exit().await;
    assert!(
        code == Some(2) && output.contains("sets dataDir=data, but"),
        "{output}"
    );
}

#[tokio::test]
async fn demo_imports_no_module_from_the_current_folder() {
    let server = zookeeper::start(zookeeper::options()).await;
    let laptop = Laptop::create();
    write_private_file(&laptop.work(), "kazoo.py", "open('imported', 'w')");

    let arguments = format!(
        "demo-clients --fast-forward --zookeeper {}",
        server.connect()
    );
    let clients = laptop.start_with(&arguments, |command| {
        command.env("PYTHONPATH", python_packages())
    });

    // Only kazoo's clients use this queue.
    clients.wait_for("/jobs/mail").await;
    clients.interrupt().await;
    assert!(!laptop.work().join("imported").exists());
}

#[tokio::test]
async fn proxy_gets_only_requests_for_other_machines() {
    let fixture = Fixture::start().await;
    let proxy = MaliciousSite::start("").await;
    let proxy_url = proxy.url("127.0.0.1");
    let data_dir = fixture.console.data_dir();
    let mut variables = vec![("ZOOSCOPE_DATA_DIR", data_dir.to_str().unwrap())];
    variables.extend(["http_proxy", "HTTP_PROXY", "all_proxy"].map(|name| (name, &*proxy_url)));
    variables.extend(["no_proxy", "NO_PROXY"].map(|name| (name, "")));

    let run = async |arguments: &[&str], variable: (&str, &str)| {
        let variables = [&variables[..], &[variable]].concat();
        let (code, output) = run_command_with_env(arguments, &variables).await;
        assert_eq!(code, Some(0), "{variable:?}: {output}");
    };

    let url = fixture.console.url("");
    for url in ["", &url, &url.replace("127.0.0.1", "localhost")] {
        run(&["ls", "/"], ("ZOOSCOPE_URL", url)).await;
    }

    let receiver = MaliciousSite::start("").await;
    let alert_to = async |url: &str| run(&["test-alert"], ("ZOOSCOPE__ALERT__0__URL", url)).await;
    alert_to(&receiver.url("127.0.0.1")).await;
    assert_eq!(receiver.received_requests().len(), 1);
    assert_eq!(proxy.received_requests(), [""; 0]);

    alert_to("http://alerts.example/hook").await;
    assert!(proxy.received_requests()[0].starts_with("POST http://alerts.example/hook"));
}

#[tokio::test]
async fn other_sites_may_link_to_pages_but_not_read_the_api() {
    let console = Console::start(NO_ZOOKEEPER).await;

    for (site, is_foreign) in [
        ("same-origin", false),
        ("none", false),
        ("same-site", true),
        ("cross-site", true),
    ] {
        let is_refused = async |path: &str| {
            let request = console
                .root_request("GET", path)
                .header("sec-fetch-site", site);
            console.send(request).await.status == 403
        };

        for path in [
            "/api/v1/clusters",
            "/api/v1/clusters/test/export?path=/",
            "/metrics",
        ] {
            assert_eq!(is_refused(path).await, is_foreign, "{site} {path}");
        }
        assert!(!is_refused("/c/test/locks").await, "{site}");
    }
}

#[tokio::test]
async fn accepted_patterns_stay_with_their_ensemble() {
    let mut console = Console::start(NO_ZOOKEEPER).await;
    // The first version of this file did not store the addresses of a cluster. The first start
    // below ties the patterns to its address. They then apply only if the cluster has that server
    // and the same chroot.
    let first_version = json!({"version": 1, "content": {"test": ["/logs"]}});
    write_private_file(
        &console.data_dir(),
        "accepted-patterns.json",
        &first_version.to_string(),
    );

    for (address, applies) in [
        ("127.0.0.1:1", true),
        ("127.0.0.1:2", false),
        ("127.0.0.1:1/shop", false),
        ("127.0.0.1:3,127.0.0.1:1", true),
    ] {
        console
            .restart_with(&[&format!("test={address}")], &[])
            .await;

        let list: ClusterList = console.get_json("/cluster-settings").await;
        assert_eq!(
            list.items[0].accepted_patterns == ["/logs"],
            applies,
            "{address}"
        );
        assert!(list.items[0].settings.leave_out.is_empty(), "{address}");
    }
}
