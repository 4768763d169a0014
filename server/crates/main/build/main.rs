//! Gives the binary its frontend and its Git commit, and sets linker options for Windows.

mod frontend;

use std::path::Path;
use std::process::{Command, ExitCode};

fn main() -> ExitCode {
    if let Err(message) = frontend::embed() {
        for line in message.lines() {
            println!("cargo::error={line}");
        }
        // Cargo shows the output of the inner build only if this script fails too.
        return ExitCode::FAILURE;
    }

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

    let commit = output("git", &["rev-parse", "--short=12", "HEAD"]);
    println!(
        "cargo::rustc-env=BUILD_COMMIT={}",
        commit.as_deref().unwrap_or("unknown")
    );

    if let Some(log) = output("git", &["rev-parse", "--git-path", "logs/HEAD"])
        .filter(|log| Path::new(log).exists())
    {
        println!("cargo::rerun-if-changed={log}");
    }
    ExitCode::SUCCESS
}

/// Returns the standard output of a program, or `None` if it is missing or fails.
fn output(program: &str, arguments: &[&str]) -> Option<String> {
    let output = Command::new(program).args(arguments).output().ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    output.status.success().then(|| text.trim().to_owned())
}
