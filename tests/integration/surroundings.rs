//! The console and its commands do not trust what only happens to be nearby: files in the current folder, or a proxy.

use harness::laptop::Laptop;
use harness::write_private_file;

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
