//! OpenSSH's `sshd`, and `ssh -D` as the SOCKS proxy through it.

use std::path::PathBuf;

use crate::requirements::{installed, require_program};
use crate::run;
use crate::service::{Service, unused_port};

/// The script that starts `sshd` with its own `/etc/hosts`. `sshd` runs as `nobody`, so it needs
/// neither the user `sshd` nor `/run/sshd`.
const SSHD_SCRIPT: &str = r#"
mount --bind hosts /etc/hosts
export LD_LIBRARY_PATH=$(echo "$1"/*-linux-*)
exec unshare --map-user=65534 --map-group=65534 "$2" -D -e -f sshd_config
"#;

/// A running jump host with its SOCKS proxy. It stops on drop.
#[derive(Debug)]
pub struct JumpHost {
    client: Option<Service>,
    _server: Service,
    ssh_port: u16,
    socks_port: u16,
    keys: tempfile::TempDir,
}

impl JumpHost {
    /// Starts the jump host, and waits until the proxy listens. `hosts` has the format of
    /// `/etc/hosts`, and only the jump host can resolve its names.
    pub async fn start(hosts: &str) -> Self {
        let keys = tempfile::tempdir().expect("a folder");
        let key = keys.path().join("key");
        run(crate::command(require_program("ssh-keygen"))
            .args(["-q", "-t", "ed25519", "-N", "", "-f"])
            .arg(&key));

        let ssh_port = unused_port();
        let config = format!(
            "ListenAddress 127.0.0.1:{ssh_port}\nHostKey {0}\nAuthorizedKeysFile {0}.pub\nStrictModes no\nPidFile none\n",
            key.display()
        );
        let command_line = format!(
            "unshare --map-root-user --mount sh -e start {} {}",
            installed("debian/usr/lib").display(),
            require_program("sshd").display()
        );
        let files = [
            ("start", SSHD_SCRIPT),
            ("hosts", hosts),
            ("sshd_config", &config),
        ];
        let server = Service::start(&command_line, &files);
        server.wait_for_port(ssh_port).await;

        let mut jump_host = Self {
            client: None,
            _server: server,
            ssh_port,
            socks_port: unused_port(),
            keys,
        };
        jump_host.start_proxy().await;
        jump_host
    }

    /// Returns the line of a `[[cluster]]` table that makes the console use this proxy.
    pub fn setting(&self) -> String {
        format!("socks_proxy = '127.0.0.1:{}'", self.socks_port)
    }

    /// Starts the SOCKS proxy, always on the same port, and waits until it listens.
    pub async fn start_proxy(&mut self) {
        let command_line = format!(
            "ssh -F none -N -D 127.0.0.1:{} -p {} -i {} -o BatchMode=yes -o StrictHostKeyChecking=no \
             -o UserKnownHostsFile=/dev/null nobody@127.0.0.1",
            self.socks_port,
            self.ssh_port,
            self.key().display()
        );

        let client = Service::start(&command_line, &[]);
        client.wait_for_port(self.socks_port).await;
        self.client = Some(client);
    }

    pub fn kill_proxy(&mut self) {
        self.client = None;
    }

    fn key(&self) -> PathBuf {
        self.keys.path().join("key")
    }
}
