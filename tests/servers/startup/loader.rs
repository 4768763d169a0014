//! Drives `peers/DirectoryLoader.java`. ZooKeeper reads its settings only once, so each combination
//! of settings gets its own JVM.

use std::collections::HashMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, Command, Stdio};

use harness::requirements::{installed, package_file, require_program};
use tempfile::TempDir;
use zooscope_protocol::Zxid;
use zooscope_protocol::cluster::startup::CHECKED_VERSION;

use super::directory::Directory;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct LoadedTree {
    pub(super) last: Zxid,
    pub(super) digest: i64,
}

pub(super) struct Loader {
    _classes: TempDir,
    class_path: String,
    processes: HashMap<Vec<String>, Child>,
}

impl Loader {
    pub(super) fn compile() -> Self {
        let classes = TempDir::new().unwrap();
        let jars = installed("zookeeper").join(CHECKED_VERSION).join("lib/*");
        let class_path = format!("{}:{}", classes.path().display(), jars.display());

        let mut javac = Command::new(require_program("javac"));
        javac.args([
            "-J-XX:TieredStopAtLevel=1",
            "-proc:none",
            "-cp",
            &class_path,
            "-d",
        ]);
        harness::run(
            javac
                .arg(classes.path())
                .arg(package_file("peers/DirectoryLoader.java")),
        );

        Self {
            _classes: classes,
            class_path,
            processes: HashMap::new(),
        }
    }

    /// Lets ZooKeeper load a copy of the directory, because loading changes the files. The error is
    /// ZooKeeper's own message.
    pub(super) fn start(
        &mut self,
        directory: &Directory,
        settings: &[String],
    ) -> Result<LoadedTree, String> {
        let process = self
            .processes
            .entry(settings.to_vec())
            .or_insert_with(|| spawn(&self.class_path, settings));
        let copy = directory.copy();
        let [data, logs] = [&copy.snapshot_folder, &copy.log_folder]
            .map(|folder| folder.parent().unwrap().display());
        writeln!(process.stdin.as_mut().unwrap(), "{data}\t{logs}").unwrap();

        let mut answer = String::new();
        BufReader::new(process.stdout.as_mut().unwrap())
            .read_line(&mut answer)
            .unwrap();
        match answer.split_whitespace().collect::<Vec<_>>()[..] {
            ["started", last, digest] => Ok(LoadedTree {
                last: last.parse().unwrap(),
                digest: digest.parse().unwrap(),
            }),
            ["refused", ..] => Err(answer),
            _ => panic!("unexpected answer from the JVM: {answer:?}"),
        }
    }
}

impl Drop for Loader {
    fn drop(&mut self) {
        for process in self.processes.values_mut() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

fn spawn(class_path: &str, settings: &[String]) -> Child {
    Command::new(require_program("java"))
        .args(["-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"])
        .arg("-Dorg.slf4j.simpleLogger.defaultLogLevel=off")
        .arg("-Dzookeeper.admin.enableServer=false")
        .args(settings.iter().map(|setting| format!("-D{setting}")))
        .args(["-cp", class_path, "DirectoryLoader"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap()
}
