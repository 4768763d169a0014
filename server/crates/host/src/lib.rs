#![cfg_attr(doc, doc = include_str!("../README.md"))]

pub mod certificates;
pub mod clock;
pub mod desktop;
pub mod failpoint;
pub mod file;
pub mod local_socket;
pub mod private;
pub mod process;
pub mod resources;
pub mod retention;
pub mod schema;
pub mod secret;
pub mod signals;
pub mod slow_disk;
pub mod socket_owner;
pub mod storage;
pub mod tasks;
pub mod tcp;
pub mod temporary;
pub mod text;

use std::borrow::Cow;

use zooscope_protocol::text::escape::quote_for_shell;

/// The path of MIT Kerberos' configuration file, which applies unless `KRB5_CONFIG` names other
/// files.
pub const KRB5_CONFIG_FILE: &str = if cfg!(windows) {
    r"C:\ProgramData\MIT\Kerberos5\krb5.ini"
} else {
    "/etc/krb5.conf"
};

/// The device file from which keyboard input can be read, even if the standard input is a pipe.
pub const TERMINAL_FILE: &str = if cfg!(windows) { "CONIN$" } else { "/dev/tty" };

/// The error and its causes on one line.
pub fn error_chain(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(": ")
}

/// Quotes a text for a command that operators paste into a shell of this system. On Windows, that
/// is PowerShell.
pub fn shell_word(text: &str) -> Cow<'_, str> {
    if cfg!(windows) {
        powershell_word(text)
    } else {
        quote_for_shell(text)
    }
}

/// Quotes a text for PowerShell. Double quotes are preferred, because `cmd` understands them too.
/// PowerShell treats typographic quotes like plain ones, so they need the same care.
fn powershell_word(text: &str) -> Cow<'_, str> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || r"/._-\:".contains(c);
    if text.chars().all(is_plain) {
        return text.into();
    }

    let is_special = |c: char| "\"$`%!\u{201c}\u{201d}\u{201e}".contains(c);
    if !text.contains(is_special) && !text.ends_with('\\') {
        return format!("\"{text}\"").into();
    }

    // Between single quotes, PowerShell interprets nothing except a single quote, which is escaped
    // by doubling it.
    let mut word = String::from("'");
    for c in text.chars() {
        if matches!(c, '\'' | '\u{2018}'..='\u{201b}') {
            word.push(c);
        }
        word.push(c);
    }
    (word + "'").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn powershell_does_not_interpret_names() {
        assert_eq!(powershell_word(r"C:\data\a-1.x"), r"C:\data\a-1.x");
        assert_eq!(powershell_word(r"C:\a b&c"), r#""C:\a b&c""#);
        assert_eq!(
            powershell_word("/$(id)'\u{2019}"),
            "'/$(id)''\u{2019}\u{2019}'"
        );
    }
}
