//! The desktop environment of a user who starts the console in a terminal: the folder for data, the
//! browser, and SSH logins. Most facts come from environment variables.

use std::env;
use std::ffi::OsStr;
use std::io::{self, IsTerminal as _};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::{shell_word, socket_owner};

const TEXT_BROWSERS: [&str; 6] = ["elinks", "links", "links2", "lynx", "w3m", "www-browser"];

/// The console's folder within the user's standard folder for data. It may not exist yet. `None` if
/// the user has no home.
///
/// | system | standard folder | source |
/// |---|---|---|
/// | Linux | `$XDG_DATA_HOME`, or `~/.local/share` | XDG Base Directory Specification |
/// | macOS | `~/Library/Application Support` | File System Programming Guide |
/// | Windows | `%LOCALAPPDATA%`, which does not roam to other machines | `FOLDERID_LocalAppData` |
pub fn data_folder() -> Option<PathBuf> {
    let absolute = |path: Option<PathBuf>| path.filter(|path| path.is_absolute());
    let variable = |name: &str| absolute(env::var_os(name).map(PathBuf::from));
    let in_home = |path: &str| absolute(env::home_dir()).map(|home| home.join(path));

    let standard = if cfg!(windows) {
        variable("LOCALAPPDATA")
    } else if cfg!(target_os = "macos") {
        in_home("Library/Application Support")
    } else {
        variable("XDG_DATA_HOME").or_else(|| in_home(".local/share"))
    };
    standard.map(|folder| folder.join("zooscope"))
}

/// Returns whether the standard output is a terminal that may be shown a secret. The terminal of
/// `docker run --tty` is not one, because it is also the container's log.
pub fn prints_to_private_terminal() -> bool {
    io::stdout().is_terminal() && !prints_to_container_log()
}

/// A container's log is the output of its first process. If that process belongs to another user,
/// its terminal can still be found at `/dev/console`, where the runtime mounts it (OCI Runtime
/// Specification, "Default Devices").
#[cfg(target_os = "linux")]
fn prints_to_container_log() -> bool {
    let identify = |stat: rustix::fs::Stat| (stat.st_dev, stat.st_ino);
    let own = rustix::fs::fstat(io::stdout()).map(identify);

    ["/proc/1/fd/1", "/dev/console"]
        .into_iter()
        .any(|log| own.is_ok() && rustix::fs::stat(log).map(identify) == own)
}

#[cfg(not(target_os = "linux"))]
fn prints_to_container_log() -> bool {
    false
}

/// Resolves a path that no shell has expanded, such as one in a configuration file. `~` at its
/// start is the user's home folder, and any other relative path begins in `base`.
///
/// # Errors
/// Returns advice if the path begins with a variable or another user's home, because it would
/// otherwise become a folder with that odd name. A folder that exists under such a name is used.
pub fn resolve_path(path: &Path, base: &Path) -> Result<PathBuf, String> {
    let mut rest = path.iter();
    let first = rest.next().unwrap_or_default().to_string_lossy();
    let literal = base.join(path);
    if !first.starts_with(['~', '$', '%']) || literal.exists() {
        return Ok(literal);
    }

    let home = env::home_dir().filter(|home| first == "~" && home.is_absolute());
    home.map(|home| home.join(rest.as_path()))
        .ok_or_else(|| format!("the console cannot expand `{first}`; write the full path"))
}

/// Returns whether this process runs in an SSH login, according to the environment variables of
/// `ssh(1)`.
pub fn is_over_ssh() -> bool {
    is_set("SSH_CONNECTION") || is_set("SSH_TTY")
}

/// Returns the `ssh` command that forwards a loopback address of this machine to the same port on
/// the SSH client's machine. The command names this machine by the address at which the login
/// arrived. Behind NAT or a jump host, the client knows it by another address.
pub fn tunnel_command(address: SocketAddr) -> String {
    let connection = env::var("SSH_CONNECTION").unwrap_or_default();
    let user = env::var(if cfg!(windows) { "USERNAME" } else { "USER" }).ok();
    format_tunnel(address, &connection, user.as_deref())
}

/// Formats the tunnel command. `connection` contains the client's address and port, followed by the
/// server's address and port.
fn format_tunnel(address: SocketAddr, connection: &str, user: Option<&str>) -> String {
    let mut server = connection.split(' ').skip(2);
    let host = server.next().and_then(|host| host.parse::<IpAddr>().ok());
    let host = host.map_or_else(|| "HOST".to_owned(), |host| host.to_string());
    let port_flag = match server.next().and_then(|port| port.parse::<u16>().ok()) {
        None | Some(22) => String::new(),
        Some(port) => format!("-p {port} "),
    };

    let login = user.map_or_else(String::new, |user| format!("{}@", shell_word(user)));
    // An IPv6 address needs quotes, because shells treat its brackets as a glob pattern.
    let quote = if address.is_ipv6() { "'" } else { "" };
    let port = address.port();
    format!("ssh -L {quote}{port}:{address}{quote} {port_flag}{login}{host}")
}

/// Whether a browser could show a window. Always true on macOS and Windows.
pub fn has_display() -> bool {
    cfg!(any(target_os = "macos", windows)) || is_set("DISPLAY") || is_set("WAYLAND_DISPLAY")
}

/// Returns whether the console can detect that a browser runs as the console's own user. Only Linux
/// reports the owner of a socket, and that does not help under WSL, where the browser runs on
/// Windows.
pub fn recognizes_own_browser() -> bool {
    socket_owner::is_supported() && !is_set("WSL_DISTRO_NAME")
}

/// Opens a URL or the absolute path of a page with the first command in `$BROWSER` that starts, or
/// else with the system's default browser. Text browsers are skipped. Other users can read `target`
/// in the list of processes, so it must not contain a secret.
///
/// The returned process may run as long as the browser. It has no access to the terminal, and
/// survives Ctrl-C there.
///
/// # Errors
/// Returns the error of the last command if no command starts.
pub fn open_in_browser(target: &OsStr) -> io::Result<Child> {
    let list = env::var_os("BROWSER").unwrap_or_default();
    let chosen = env::split_paths(&list).filter_map(|entry| browser_command(&entry, target));

    let mut last_error = io::Error::from(io::ErrorKind::NotFound);
    for mut command in chosen.chain(open::commands(target)) {
        match detach(&mut command).spawn() {
            Ok(child) => return Ok(child),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

/// An entry of `$BROWSER` is a program, or a command line in which `%s` may stand for the target
/// (`man(1)`, `xdg-open(1)`).
fn browser_command(entry: &Path, target: &OsStr) -> Option<Command> {
    let line = entry.to_str()?;
    let words: Vec<&str> = match entry.is_file() {
        true => vec![line],
        false => line.split_whitespace().collect(),
    };

    let (program, arguments) = words.split_first()?;
    let name = Path::new(program).file_stem()?.to_str()?;
    if TEXT_BROWSERS.contains(&name) {
        return None;
    }

    let mut command = Command::new(program);
    for argument in arguments {
        command.arg(argument.replace("%s", &target.to_string_lossy()));
    }
    if !arguments.iter().any(|argument| argument.contains("%s")) {
        command.arg(target);
    }
    Some(command)
}

fn detach(command: &mut Command) -> &mut Command {
    // The browser gets its own process group, because only the foreground group gets Ctrl-C. The
    // kernel also stops any other group that reads from the terminal or changes its mode.
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(command, 0);

    // `CREATE_NO_WINDOW`: the process does not share this console window.
    #[cfg(windows)]
    std::os::windows::process::CommandExt::creation_flags(command, 0x0800_0000);

    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
}

fn is_set(name: &str) -> bool {
    env::var_os(name).is_some_and(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tilde_is_the_home_unless_such_a_folder_exists() {
        let base = tempfile::tempdir().unwrap();
        let resolve = |path: &str| resolve_path(Path::new(path), base.path());

        assert_eq!(resolve("~/zs"), Ok(env::home_dir().unwrap().join("zs")));
        assert_eq!(resolve("zs/~"), Ok(base.path().join("zs/~")));
        for (path, start) in [("$HOME/zs", "`$HOME`"), ("~ann/zs", "`~ann`")] {
            assert!(resolve(path).unwrap_err().contains(start), "{path}");
        }

        std::fs::create_dir_all(base.path().join("~/zs")).unwrap();
        assert_eq!(resolve("~/zs"), Ok(base.path().join("~/zs")));
    }

    #[test]
    fn tunnel_repeats_the_login() {
        for (address, connection, user, expected) in [
            (
                "127.0.0.1:9180",
                "10.0.0.1 50000 10.0.0.2 22",
                Some("ann"),
                "ssh -L 9180:127.0.0.1:9180 ann@10.0.0.2",
            ),
            (
                "[::1]:80",
                "fd00::1 50000 fd00::2 2222",
                Some("ann lee"),
                if cfg!(windows) {
                    "ssh -L '80:[::1]:80' -p 2222 \"ann lee\"@fd00::2"
                } else {
                    "ssh -L '80:[::1]:80' -p 2222 'ann lee'@fd00::2"
                },
            ),
            ("127.0.0.1:80", "", None, "ssh -L 80:127.0.0.1:80 HOST"),
        ] {
            let command = format_tunnel(address.parse().unwrap(), connection, user);
            assert_eq!(command, expected);
        }
    }

    #[test]
    fn browser_entry_gets_the_target_once() {
        let words = |entry: &str| {
            let command = browser_command(Path::new(entry), OsStr::new("URL"))?;
            let words = std::iter::once(command.get_program()).chain(command.get_args());
            let words: Vec<_> = words.map(OsStr::to_string_lossy).collect();
            Some(words.join("|"))
        };

        assert_eq!(words("firefox -P work").unwrap(), "firefox|-P|work|URL");
        assert_eq!(words("chromium --app=%s").unwrap(), "chromium|--app=URL");
        assert_eq!(words("/usr/bin/w3m %s"), None);
        assert_eq!(words(""), None);

        let file = tempfile::NamedTempFile::with_prefix("my browser").unwrap();
        let program = file.path().to_str().unwrap();
        assert_eq!(words(program).unwrap(), format!("{program}|URL"));
    }
}
