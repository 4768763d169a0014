//! The packages and the commands in `OPERATIONS.md`. The checks are in the scripts of `tests/packages`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use harness::console::binary;
use harness::requirements::{is_root, or_skip, package_file, require_program};

static PACKAGES: LazyLock<PathBuf> = LazyLock::new(|| {
    std::env::var_os("ZOOSCOPE_DIST").map(PathBuf::from).unwrap_or_else(|| {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("dist");
        run(Command::new(package_file("../server/packaging/build")).arg(binary()).arg(&folder));
        folder
    })
});

pub(crate) fn run(command: &mut Command) {
    let output = command.output().unwrap();
    println!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{command:?}");
}

fn run_script(name: &str, program: &str) {
    let root = or_skip(is_root().then_some(()).ok_or("it needs root for its namespaces"));
    if root.and(require_program("buildah")).and(require_program(program)).is_some() {
        let script = package_file("packages").join(name);
        run(harness::command("timeout")
            .args(["--signal=KILL", "300", "bash"])
            .arg(script)
            .env("PACKAGES", &*PACKAGES));
    }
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
fn kubernetes_accepts_manifests() {
    run_script("kubernetes.sh", "kube-apiserver");
}
