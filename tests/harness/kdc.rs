//! MIT's Kerberos KDC with a realm of its own, and ZooKeeper servers in that realm.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use tempfile::TempDir;
use tokio::net::TcpStream;
use zooscope_demo::child::Child;

use crate::requirements::{DEFAULT_VERSION, installed, require_program};
use crate::service::unused_port;
use crate::zookeeper::{self, Options};
use crate::{TIMEOUT, eventually, run, write_private_file};

pub const REALM: &str = "EXAMPLE.TEST";

/// A running KDC. On drop, it is killed and its database and keytabs are removed.
#[derive(Debug)]
pub struct Kdc {
    child: Option<Child>,
    port: u16,
    folder: TempDir,
}

impl Kdc {
    /// Starts the KDC, and waits until it listens.
    pub async fn start() -> Self {
        let mut kdc = Self {
            child: None,
            port: unused_port(),
            folder: tempfile::tempdir().expect("a directory"),
        };
        let address = kdc.address();
        let modules = installed("debian/kdb");
        let config = format!(
            "[libdefaults]\ndefault_realm = {REALM}\n\
             [realms]\n{REALM} = {{\nkdc = {address}\nkdc_listen = {address}\nkdc_tcp_listen = {address}\n\
             database_name = principals\nkey_stash_file = stash\n}}\n\
             [dbmodules]\ndb_module_dir = {}\n",
            modules.display()
        );
        write_private_file(kdc.folder.path(), "krb5.conf", &config);
        run(kdc
            .command("kdb5_util")
            .args(["create", "-s", "-P", "master"]));

        let mut command = kdc.command("krb5kdc");
        let child = Child::spawn_in(command.arg("-n").stderr(Stdio::null()), kdc.folder.path());
        kdc.child = Some(child.expect("the KDC starts"));
        eventually("the KDC listens", TIMEOUT, async || {
            TcpStream::connect(&address).await
        })
        .await;
        kdc
    }

    /// Returns the KDC's address as `HOST:PORT`.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// The file `krb5.conf`.
    pub fn config_file(&self) -> PathBuf {
        self.folder.path().join("krb5.conf")
    }

    /// Runs a command of `kadmin`.
    pub fn admin(&self, command_line: &str) {
        run(self
            .command("kadmin.local")
            .args(command_line.split_whitespace()));
    }

    /// Adds a principal that needs pre-authentication, and returns its keytab.
    pub fn add_principal(&self, name: &str) -> PathBuf {
        self.admin(&format!("addprinc -randkey +requires_preauth {name}"));
        self.export(name, "")
    }

    /// Gives a principal new keys, adds them to its keytab, and returns the path of the keytab.
    /// `flags` are passed to `ktadd`.
    pub fn export(&self, name: &str, flags: &str) -> PathBuf {
        let keytab = self
            .folder
            .path()
            .join(format!("{}.keytab", name.replace('/', "-")));
        self.admin(&format!("ktadd -k {} {flags} {name}", keytab.display()));
        keytab
    }

    /// Returns the options for a server with the principal `zookeeper/localhost` that requires a
    /// login. The tests' own clients can use `digest` instead of Kerberos.
    pub fn zookeeper_options(&self) -> Options {
        self.admin("addprinc -randkey zookeeper/localhost");
        let jaas = format!(
            "Server {{ com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true \
             isInitiator=false keyTab=\"{}\" principal=\"zookeeper/localhost@{REALM}\"; }};",
            self.export("zookeeper/localhost", "").display()
        );
        let jaas = write_private_file(self.folder.path(), "jaas.conf", &jaas);

        let java = vec![
            format!("-Djava.security.auth.login.config={}", jaas.display()),
            format!("-Djava.security.krb5.conf={}", self.config_file().display()),
        ];
        let extra = [
            "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
            "enforce.auth.enabled=true",
            "enforce.auth.schemes=sasl,digest",
        ];

        Options {
            java,
            extra: extra.map(str::to_owned).into(),
            ..zookeeper::version(DEFAULT_VERSION)
        }
    }

    fn command(&self, program: &str) -> Command {
        let mut command = crate::command(require_program(program));
        command
            .env("KRB5_CONFIG", self.config_file())
            .env("KRB5_KDC_PROFILE", self.config_file());
        command.current_dir(self.folder.path()).stdin(Stdio::null());
        command
    }
}
