//! Finds the Git commit, and sets linker options for Windows. Also creates the frontend's folder,
//! because its path is resolved when the server is compiled.

use std::path::Path;
use std::process::Command;

fn main() {
    let frontend = "../../../target/frontend";
    // A failure is ignored: the server then has no frontend, and reports that itself.
    let _ = std::fs::create_dir_all(frontend);

    // Debug builds read the frontend from disk while they run, so only release builds depend on its
    // files.
    let is_release = std::env::var("PROFILE").is_ok_and(|profile| profile == "release");
    println!(
        "cargo::rerun-if-changed={}",
        if is_release { frontend } else { "build.rs" }
    );

    // On Windows, the main thread gets a stack of 8 MiB, as on Linux and macOS. The futures of a
    // debug build could overflow the default stack.
    if std::env::var_os("CARGO_CFG_WINDOWS").is_some() {
        let is_msvc = std::env::var("CARGO_CFG_TARGET_ENV").is_ok_and(|name| name == "msvc");
        let option = if is_msvc { "/STACK:" } else { "-Wl,--stack," };
        println!("cargo::rustc-link-arg-bins={option}{}", 8 * 1024 * 1024);

        // zookeeper-client finds Tokio and its SASL mechanism in linker sections that no code
        // refers to. MinGW's linker (2.40) would drop them, and no session could be opened:
        // https://github.com/dtolnay/linkme/issues/25
        if !is_msvc {
            println!("cargo::rustc-link-arg-bins=-Wl,--no-gc-sections");
        }
    }

    let commit = git(&["rev-parse", "--short=12", "HEAD"]);
    println!(
        "cargo::rustc-env=BUILD_COMMIT={}",
        commit.as_deref().unwrap_or("unknown")
    );

    if let Some(log) =
        git(&["rev-parse", "--git-path", "logs/HEAD"]).filter(|log| Path::new(log).exists())
    {
        println!("cargo::rerun-if-changed={log}");
    }
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git")
        .args(arguments)
        .output()
        .ok()
        .filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
