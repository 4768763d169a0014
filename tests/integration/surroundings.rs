//! The console and its commands do not trust what only happens to be nearby: files in the current folder, or a proxy.

use harness::laptop::Laptop;
use harness::requirements::python_packages;
use harness::{write_private_file, zookeeper};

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
