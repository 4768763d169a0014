//! The help of each command, as the program prints it.

use std::process::Command;

use harness::console::binary;

pub(super) fn generate() -> String {
    sections(&[])
}

/// The section of a command, followed by those of its subcommands.
fn sections(command: &[&str]) -> String {
    let help = help(command);
    let title = [&["zooscope"], command].concat().join(" ");
    let mut text = format!("## `{title}`\n\n```text\n{help}\n```\n\n");

    for name in subcommands(&help) {
        text += &sections(&[command, &[name]].concat());
    }
    text
}

fn help(command: &[&str]) -> String {
    // Clear the environment, because the help shows the current value of each variable.
    let output = Command::new(binary())
        .env_clear()
        .args(command)
        .arg("-h")
        .output()
        .unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");

    let help = String::from_utf8(output.stdout).unwrap();
    let lines: Vec<&str> = help.lines().map(str::trim_end).collect();
    lines.join("\n")
}

/// Returns the subcommands in a help text. The help lists them before the options, in one or
/// several groups.
fn subcommands(help: &str) -> impl Iterator<Item = &str> {
    let lists = help.lines().take_while(|line| !line.starts_with("Options"));
    let names = lists.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    names.filter(|name| name.starts_with(char::is_lowercase) && *name != "help")
}
