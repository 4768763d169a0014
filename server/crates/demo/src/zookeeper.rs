//! A private ZooKeeper server: a Java process with a data directory of its own.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::Instant;

use crate::child::Child;

const DEBIAN_LIBRARIES: &str = "/usr/share/java";

#[derive(Debug, Clone)]
pub struct Options {
    /// The directory of an unpacked ZooKeeper. Default: `ZOOKEEPER_HOME`, then Debian's packages.
    pub home: Option<PathBuf>,
    pub address: IpAddr,
    /// The client port. Default: a free one.
    pub port: Option<u16>,
    pub admin_server: bool,
    /// The port of the admin server. By default, a free port is chosen.
    pub admin_port: Option<u16>,
    /// The maximum size of the Java heap.
    pub heap_mib: u32,
    /// More flags for Java. They override the default ones.
    pub java: Vec<String>,
    /// More environment variables for Java.
    pub environment: Vec<(String, OsString)>,
    /// ZooKeeper's `tickTime`. The server allows session timeouts between 2 and 20 ticks.
    pub tick_ms: u32,
    /// The server's id in an ensemble. The `server.N=` lines of the ensemble go in `extra`.
    pub my_id: Option<u8>,
    /// More lines for `zoo.cfg`. They override the default ones.
    pub extra: Vec<String>,
    /// How long a start or a restart may take.
    pub start_timeout: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            home: None,
            address: Ipv4Addr::LOCALHOST.into(),
            port: None,
            admin_server: false,
            admin_port: None,
            heap_mib: 256,
            java: Vec::new(),
            environment: Vec::new(),
            tick_ms: 1_000,
            my_id: None,
            extra: Vec::new(),
            start_timeout: Duration::from_secs(60),
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "java was not found: install a Java runtime, version 11 or newer (Debian: `apt install \
         default-jre-headless`), or set JAVA_HOME"
    )]
    NoJava,
    #[error(
        "no ZooKeeper was found: install it (Debian: `apt install zookeeper`), or unpack a release from \
         zookeeper.apache.org and name its directory with --zookeeper-home or ZOOKEEPER_HOME"
    )]
    NoZooKeeper,
    #[error("there is no lib/zookeeper-*.jar or zookeeper-*.jar in {}", .0.display())]
    NoZooKeeperIn(PathBuf),
    #[error(
        "the AdminServer needs servlet-api.jar, which is not installed (Debian: `apt install libservlet-api-java \
         libjetty9-java`)"
    )]
    NoServletApi,
    #[error("{context}: {source}")]
    Io {
        context: &'static str,
        source: io::Error,
    },
    #[error("ZooKeeper exited during its start; the end of its log:\n{0}")]
    Exited(String),
    #[error("ZooKeeper did not answer within {seconds} seconds; the end of its log:\n{log}")]
    NotReady { seconds: u64, log: String },
}

/// A running ZooKeeper server. The server is killed and its data is removed when this value is
/// dropped, and also when this process is killed.
#[derive(Debug)]
pub struct PrivateZooKeeper {
    // This field comes first, so that the process is killed before `directory` is removed.
    child: Option<Child>,
    class_path: OsString,
    options: Options,
    port: Port,
    admin_port: Option<Port>,
    directory: tempfile::TempDir,
}

#[derive(Debug)]
pub(crate) struct Port {
    pub(crate) number: u16,
    /// A bound socket that keeps other processes from taking the port while the server is starting
    /// or stopped. Linux never assigns a bound port, but still lets the server listen on it as long
    /// as this socket does not listen. Other systems don't allow that, so there the port stays
    /// unreserved.
    _reservation: Option<TcpSocket>,
}

impl Port {
    pub(crate) fn given_or_free(given: Option<u16>, address: IpAddr) -> Result<Self, Error> {
        let Some(number) = given else {
            return Self::reserve(address).map_err(|source| Error::Io {
                context: "looking for a free port",
                source,
            });
        };

        Ok(Self {
            number,
            _reservation: None,
        })
    }

    fn reserve(address: IpAddr) -> io::Result<Self> {
        let socket = match address {
            IpAddr::V4(_) => TcpSocket::new_v4()?,
            IpAddr::V6(_) => TcpSocket::new_v6()?,
        };
        socket.set_reuseaddr(true)?;
        socket.bind(SocketAddr::new(address, 0))?;

        Ok(Self {
            number: socket.local_addr()?.port(),
            _reservation: cfg!(target_os = "linux").then_some(socket),
        })
    }
}

impl PrivateZooKeeper {
    /// Starts a server, and waits until it serves requests.
    ///
    /// # Errors
    /// If Java or ZooKeeper is not installed, the data directory cannot be written, or the server
    /// exits or times out during its start.
    pub async fn start(options: Options) -> Result<Self, Error> {
        let class_path = find_class_path(options.home.as_deref(), options.admin_server)?;
        let directory = tempfile::Builder::new()
            .prefix("zooscope-zookeeper-")
            .tempdir()
            .map_err(|source| Error::Io {
                context: "making ZooKeeper's data directory",
                source,
            })?;

        let port = Port::given_or_free(options.port, options.address)?;
        let admin_port = options
            .admin_server
            .then(|| Port::given_or_free(options.admin_port, options.address))
            .transpose()?;

        let mut server = Self {
            child: None,
            class_path,
            options,
            port,
            admin_port,
            directory,
        };
        server.write_configuration()?;
        server.run().await?;
        Ok(server)
    }

    /// The connect string: `127.0.0.1:PORT`.
    pub fn connect(&self) -> String {
        SocketAddr::new(self.options.address, self.port()).to_string()
    }

    pub fn port(&self) -> u16 {
        self.port.number
    }

    /// Returns the port of the admin server, or `None` unless [`Options::admin_server`] is set.
    pub fn admin_port(&self) -> Option<u16> {
        self.admin_port.as_ref().map(|port| port.number)
    }

    /// Returns the directory that contains the server's data, `zoo.cfg` and `zookeeper.log`.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the process id, or `None` while the server is stopped.
    pub fn pid(&mut self) -> Option<u32> {
        Some(self.child.as_mut()?.process().id())
    }

    /// Returns the end of the server's log.
    fn log(&self) -> String {
        const LINES: usize = 30;
        let text = fs::read(self.directory().join("zookeeper.log")).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(LINES)..].join("\n")
    }

    fn is_running(&mut self) -> bool {
        self.child
            .as_mut()
            .is_some_and(|child| matches!(child.exit_status(), Ok(None)))
    }

    /// Kills the server. [`PrivateZooKeeper::restart`] uses the same data and port.
    pub fn kill9(&mut self) {
        self.child = None;
    }

    /// Asks the server to terminate, and kills it if it is still running after ten seconds.
    pub async fn stop(&mut self) {
        if let Some(mut child) = self.child.take()
            && child.terminate().is_ok()
        {
            child.wait_for_exit(Duration::from_secs(10)).await;
        }
    }

    /// Kills a running server, starts it on the same port with the same data, and waits until it
    /// serves.
    ///
    /// # Errors
    /// If the server cannot be started, or exits or times out during its start.
    pub async fn restart(&mut self) -> Result<(), Error> {
        self.kill9();
        self.run().await
    }

    /// Suspends the process: connections stay open, nothing answers.
    ///
    /// # Errors
    /// If the server is not running.
    pub fn pause(&self) -> io::Result<()> {
        self.child.as_ref().ok_or_else(not_running)?.pause()
    }

    /// # Errors
    /// If the server is not running.
    pub fn resume(&self) -> io::Result<()> {
        self.child.as_ref().ok_or_else(not_running)?.resume()
    }

    /// Sends a four-letter word such as `srvr` and returns the answer.
    ///
    /// # Errors
    /// If the connection fails, or the exchange takes more than 5 seconds.
    pub async fn four_letter_word(&self, word: &str) -> io::Result<String> {
        let exchange = async {
            let mut stream = TcpStream::connect((self.options.address, self.port())).await?;
            stream.write_all(word.as_bytes()).await?;
            let mut answer = Vec::new();
            stream.read_to_end(&mut answer).await?;
            Ok(String::from_utf8_lossy(&answer).into_owned())
        };
        tokio::time::timeout(Duration::from_secs(5), exchange)
            .await
            .map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?
    }

    fn write_configuration(&self) -> Result<(), Error> {
        let io_error = |source| Error::Io {
            context: "writing ZooKeeper's configuration",
            source,
        };

        let data = self.directory().join("data");
        fs::create_dir(&data).map_err(io_error)?;
        if let Some(id) = self.options.my_id {
            fs::write(data.join("myid"), id.to_string()).map_err(io_error)?;
        }

        let mut lines = vec![
            format!("tickTime={}", self.options.tick_ms),
            "initLimit=20".to_owned(),
            "syncLimit=10".to_owned(),
            format!("dataDir={}", data.display()),
            format!("clientPort={}", self.port()),
            format!("clientPortAddress={}", self.options.address),
            "maxClientCnxns=0".to_owned(),
            "4lw.commands.whitelist=*".to_owned(),
            format!("admin.enableServer={}", self.admin_port.is_some()),
            // The data must survive `kill -9`, but not a power failure.
            "forceSync=no".to_owned(),
            "preAllocSize=4096".to_owned(),
        ];

        if let Some(port) = self.admin_port() {
            lines.push(format!("admin.serverAddress={}", self.options.address));
            lines.push(format!("admin.serverPort={port}"));
        }

        let key = |line: &str| line.split('=').next().unwrap_or_default().trim().to_owned();
        lines.retain(|line| {
            !self
                .options
                .extra
                .iter()
                .any(|extra| key(extra) == key(line))
        });
        lines.extend(self.options.extra.iter().cloned());
        fs::write(self.directory().join("zoo.cfg"), lines.join("\n") + "\n").map_err(io_error)
    }

    /// Starts the process and waits until it serves.
    async fn run(&mut self) -> Result<(), Error> {
        let io_error = |source| Error::Io {
            context: "opening ZooKeeper's log",
            source,
        };

        let log = File::options()
            .create(true)
            .append(true)
            .open(self.directory().join("zookeeper.log"))
            .map_err(io_error)?;
        let errors = log.try_clone().map_err(io_error)?;
        let mut command = Command::new(find_java());
        command
            .arg(format!("-Xmx{}m", self.options.heap_mib))
            // These flags make the JVM start quickly and use few threads.
            .args([
                "-XX:+UseSerialGC",
                "-XX:TieredStopAtLevel=1",
                "-XX:-UsePerfData",
                "-Djava.awt.headless=true",
            ])
            .args([
                "-Dzookeeper.jmx.log4j.disable=true",
                "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
            ])
            .args(&self.options.java)
            .envs(self.options.environment.iter().cloned())
            .arg(format!(
                "-Dzookeeper.log.dir={}",
                self.directory().display()
            ))
            .arg("-cp")
            .arg(&self.class_path)
            .arg("org.apache.zookeeper.server.quorum.QuorumPeerMain")
            .arg(self.directory().join("zoo.cfg"))
            .current_dir(self.directory())
            .stdin(Stdio::null())
            .stdout(log)
            .stderr(errors);

        let child =
            Child::spawn_in(&mut command, self.directory()).map_err(|source| {
                match source.kind() {
                    io::ErrorKind::NotFound => Error::NoJava,
                    _ => Error::Io {
                        context: "starting java",
                        source,
                    },
                }
            })?;

        self.child = Some(child);
        self.wait_until_serving().await
    }

    async fn wait_until_serving(&mut self) -> Result<(), Error> {
        let deadline = Instant::now() + self.options.start_timeout;
        loop {
            // The answer contains "Mode:" once the server serves.
            let is_serving = self
                .four_letter_word("srvr")
                .await
                .is_ok_and(|answer| answer.contains("Mode:"));
            if !self.is_running() {
                self.child = None;
                return Err(Error::Exited(self.log()));
            }
            if is_serving {
                return Ok(());
            }

            if Instant::now() > deadline {
                self.child = None;
                return Err(Error::NotReady {
                    seconds: self.options.start_timeout.as_secs(),
                    log: self.log(),
                });
            }
            tokio::time::sleep(Duration::from_millis(25)).await;
        }
    }
}

fn not_running() -> io::Error {
    io::Error::new(io::ErrorKind::NotConnected, "ZooKeeper is not running")
}

fn find_java() -> PathBuf {
    std::env::var_os("JAVA_HOME")
        .map(|home| Path::new(&home).join("bin/java"))
        .filter(|java| java.is_file())
        .unwrap_or_else(|| PathBuf::from("java"))
}

/// Returns the Java class path for a ZooKeeper server. It uses the given directory, or else
/// `ZOOKEEPER_HOME`, or else Debian's packages.
fn find_class_path(home: Option<&Path>, admin_server: bool) -> Result<OsString, Error> {
    let home = match home {
        Some(home) => Some(home.to_owned()),
        None => std::env::var_os("ZOOKEEPER_HOME")
            .filter(|home| !home.is_empty())
            .map(PathBuf::from),
    };

    match home {
        Some(home) => distribution_class_path(&home),
        None => debian_class_path(Path::new(DEBIAN_LIBRARIES), admin_server),
    }
}

/// Returns the class path of an unpacked release. Its libraries are in `lib`, or directly in `home`
/// for an old release. The folder `conf` has the configuration of the logger.
fn distribution_class_path(home: &Path) -> Result<OsString, Error> {
    // The path must be absolute, because Java starts in another folder.
    let home = std::path::absolute(home).map_err(|_| Error::NoZooKeeperIn(home.to_owned()))?;
    let lib = home.join("lib");
    if !contains_zookeeper_jar(&lib) && !contains_zookeeper_jar(&home) {
        return Err(Error::NoZooKeeperIn(home));
    }

    join_class_path(&[lib.join("*"), home.join("*"), home.join("conf")])
}

/// Returns the class path of Debian's packages. The manifest of their zookeeper.jar lacks the
/// servlet API, a part of Netty, and a logger.
fn debian_class_path(java: &Path, admin_server: bool) -> Result<OsString, Error> {
    let zookeeper = java.join("zookeeper.jar");
    if !zookeeper.is_file() {
        return Err(Error::NoZooKeeper);
    }

    let servlet = java.join("servlet-api.jar");
    if admin_server && !servlet.is_file() {
        return Err(Error::NoServletApi);
    }

    join_class_path(&[
        zookeeper,
        servlet,
        java.join("netty-codec.jar"),
        java.join("slf4j-simple.jar"),
    ])
}

/// Joins paths into a class path. Fails if a path contains a colon.
fn join_class_path(parts: &[PathBuf]) -> Result<OsString, Error> {
    std::env::join_paths(parts).map_err(|_| Error::NoZooKeeperIn(parts[0].clone()))
}

fn contains_zookeeper_jar(directory: &Path) -> bool {
    fs::read_dir(directory).is_ok_and(|entries| {
        entries.flatten().any(|entry| {
            let name = entry.file_name();
            let name = name.to_string_lossy();
            // A version must follow the prefix, so that a file such as zookeeper-jute-3.8.0.jar
            // does not match.
            name.strip_prefix("zookeeper-")
                .and_then(|rest| rest.strip_suffix(".jar"))
                .is_some_and(|version| version.starts_with(|first: char| first.is_ascii_digit()))
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn error_names_the_directory_without_zookeeper() {
        let home = tempfile::tempdir().unwrap();
        let options = Options {
            home: Some(home.path().to_owned()),
            ..Options::default()
        };
        let error = PrivateZooKeeper::start(options).await.unwrap_err();
        assert!(matches!(error, Error::NoZooKeeperIn(_)), "{error}");

        assert!(
            error
                .to_string()
                .contains(&home.path().display().to_string()),
            "{error}"
        );
    }

    /// Returns a fake server whose process never listens, with a start timeout of five minutes.
    #[cfg(unix)]
    fn silent_server() -> PrivateZooKeeper {
        PrivateZooKeeper {
            child: Some(Child::spawn(Command::new("sleep").arg("600")).unwrap()),
            class_path: OsString::new(),
            options: Options {
                start_timeout: Duration::from_secs(300),
                ..Options::default()
            },
            port: Port::given_or_free(None, Ipv4Addr::LOCALHOST.into()).unwrap(),
            admin_port: None,
            directory: tempfile::tempdir().unwrap(),
        }
    }

    #[cfg(unix)]
    #[tokio::test(start_paused = true)]
    async fn slow_server_gets_its_whole_start_timeout() {
        let mut server = silent_server();

        let started = Instant::now();
        let error = server.wait_until_serving().await.unwrap_err();
        assert!(
            matches!(error, Error::NotReady { seconds: 300, .. }),
            "{error}"
        );
        assert!((300..310).contains(&started.elapsed().as_secs()));
        assert_eq!(server.pid(), None);
    }

    #[cfg(unix)]
    #[tokio::test(start_paused = true)]
    async fn exit_during_the_start_is_reported_at_once() {
        let mut server = silent_server();
        server.child.as_mut().unwrap().kill();

        let started = Instant::now();
        let error = server.wait_until_serving().await.unwrap_err();
        assert!(matches!(error, Error::Exited(_)), "{error}");
        // The paused clock may skip to the timeout of the first probe.
        assert!(started.elapsed() < Duration::from_secs(10));
    }

    /// Linux picks from about 7,000 ports, so without reservations one attempt in 70 would fail.
    #[test]
    #[cfg(target_os = "linux")]
    fn free_port_is_not_assigned_again() {
        use std::collections::BTreeSet;
        use std::net::TcpListener;

        let address = Ipv4Addr::LOCALHOST.into();
        let ports: Vec<Port> = (0..100)
            .map(|_| Port::given_or_free(None, address).unwrap())
            .collect();
        let numbers: BTreeSet<u16> = ports.iter().map(|port| port.number).collect();

        for _ in 0..1_000 {
            let other = TcpListener::bind((address, 0)).unwrap();
            assert!(!numbers.contains(&other.local_addr().unwrap().port()));
        }
        TcpListener::bind((address, ports[0].number)).expect("its server can listen");
    }

    #[test]
    fn relative_home_gives_absolute_class_path() {
        let home = tempfile::tempdir().unwrap();
        fs::write(home.path().join("zookeeper-3.9.5.jar"), "").unwrap();

        let depth = std::env::current_dir().unwrap().components().count();
        let relative = Path::new(&"../".repeat(depth)).join(home.path().strip_prefix("/").unwrap());

        let class_path = distribution_class_path(&relative).unwrap();
        assert!(std::env::split_paths(&class_path).all(|path| path.is_absolute()));
    }

    #[test]
    fn release_is_found_in_both_layouts() {
        for folder in ["lib", "."] {
            let home = tempfile::tempdir().unwrap();
            fs::create_dir(home.path().join("lib")).unwrap();
            fs::write(home.path().join("lib/zookeeper-jute-3.9.3.jar"), "").unwrap();
            assert!(matches!(
                distribution_class_path(home.path()),
                Err(Error::NoZooKeeperIn(_))
            ));

            fs::write(home.path().join(folder).join("zookeeper-3.9.3.jar"), "").unwrap();
            let found = distribution_class_path(home.path()).unwrap();
            assert!(found.to_string_lossy().contains("lib/*"));
        }
    }

    #[test]
    fn missing_package_is_named_in_the_error() {
        let java = tempfile::tempdir().unwrap();
        let error = debian_class_path(java.path(), false).unwrap_err();
        assert!(
            error.to_string().contains("apt install zookeeper"),
            "{error}"
        );

        fs::write(java.path().join("zookeeper.jar"), "").unwrap();
        let error = debian_class_path(java.path(), true).unwrap_err();
        assert!(error.to_string().contains("libservlet-api-java"), "{error}");
        assert!(debian_class_path(java.path(), false).is_ok());
    }
}
