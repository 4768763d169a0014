//! The packages and the commands in `server/docs`. The checks are in the scripts beside this file.

mod other_users;
mod shells;
mod unprivileged;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use harness::console::binary;
use harness::requirements::{is_root, package_file, require_program};
use harness::run;

static PACKAGES: LazyLock<PathBuf> = LazyLock::new(|| {
    std::env::var_os("ZOOSCOPE_DIST")
        .map(PathBuf::from)
        .unwrap_or_else(|| {
            let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("dist");
            run(Command::new(package_file("../server/packaging/build"))
                .arg(format!("{}-unknown-linux-musl", std::env::consts::ARCH))
                .arg(binary())
                .arg(&folder));
            run(Command::new(package_file("../server/packaging/image")).arg(&folder));
            folder
        })
});

fn run_script(name: &str, program: &str) {
    assert!(
        is_root(),
        "the package tests need root for their namespaces"
    );

    require_program("buildah");
    require_program(program);

    let script = package_file("packages").join(name);
    run(harness::command("timeout")
        .args(["--signal=KILL", "300", "bash"])
        .arg(script)
        .env("PACKAGES", &*PACKAGES));
}

#[test]
fn archives_work_in_empty_root() {
    run_script("archives.sh", "lintian");
}

#[test]
fn documented_server_commands_work() {
    run_script("server.sh", "podman");
}

#[test]
fn documented_container_commands_work() {
    run_script("containers.sh", "podman-compose");
}

#[test]
fn kubernetes_accepts_chart_and_names_pods() {
    run_script("kubernetes.sh", "kube-apiserver");
}
