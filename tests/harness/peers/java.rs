//! Compiles and starts the peers that are written in Java.

use std::ffi::OsString;
use std::fs;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::requirements::{
    INSTALL_HINT, MissingRequirement, find_program, installed, package_file,
};

/// The name of a hosts file beside the compiled classes. Curator writes the address of its host
/// into its znodes, and the console would look up the name of that address unless it is a loopback
/// address.
const HOSTS_FILE: &str = "hosts";

/// Runs the class `main`, compiled from these folders of `peers/`.
pub(super) fn peer_command(
    main: &str,
    folders: &[&str],
    mut class_path: OsString,
) -> Result<Command, MissingRequirement> {
    let javac = find_java_tool("javac", "ZOOSCOPE_PEERS_JAVAC")?;
    let classes = compile_classes(&javac, folders, &class_path)
        .map_err(|error| MissingRequirement::new(format!("{main} ({error})"), INSTALL_HINT))?;

    class_path.push(":");
    class_path.push(&classes);
    let mut command = java_command(&class_path)?;
    let hosts = classes.join(HOSTS_FILE);
    command.arg(format!("-Djdk.net.hosts.file={}", hosts.display()));
    command.args([
        "-Xmx512m",
        "-XX:+UseSerialGC",
        "-XX:TieredStopAtLevel=1",
        "-XX:-UsePerfData",
    ]);
    command.arg(main);
    Ok(command)
}

pub(crate) fn java_command(class_path: &OsString) -> Result<Command, MissingRequirement> {
    let mut command = Command::new(find_java_tool("java", "ZOOSCOPE_PEERS_JAVA")?);
    command
        .args(["-Dorg.slf4j.simpleLogger.defaultLogLevel=off", "-cp"])
        .arg(class_path);
    Ok(command)
}

fn find_java_tool(name: &str, variable: &str) -> Result<PathBuf, MissingRequirement> {
    match std::env::var_os("JAVA_HOME").map(|home| Path::new(&home).join("bin").join(name)) {
        Some(tool) if tool.is_file() => Ok(tool),
        _ => find_program(variable, &[name], INSTALL_HINT),
    }
}

/// Returns the directory of the compiled classes. Its name contains a hash of the sources, and it
/// is moved into place when complete, because several tests may compile at the same time.
fn compile_classes(javac: &Path, folders: &[&str], libraries: &OsString) -> io::Result<PathBuf> {
    let mut sources = Vec::new();
    for folder in folders {
        for entry in fs::read_dir(package_file("peers").join(folder))? {
            sources.push(entry?.path());
        }
    }
    sources.retain(|path| {
        path.extension()
            .is_some_and(|extension| extension == "java")
    });
    sources.sort();

    let host = Command::new("uname").arg("-n").output()?.stdout;
    let hosts = [b"127.0.0.1 localhost ".as_slice(), &host].concat();

    let mut hasher = DefaultHasher::new();
    (javac, libraries, &hosts).hash(&mut hasher);
    for source in &sources {
        fs::read(source)?.hash(&mut hasher);
    }

    let cache = installed("java-classes");
    fs::create_dir_all(&cache)?;
    let classes = cache.join(format!("{:016x}", hasher.finish()));
    if classes.is_dir() {
        return Ok(classes);
    }

    let temporary = tempfile::tempdir_in(cache)?;
    fs::write(temporary.path().join(HOSTS_FILE), hosts)?;

    let output = Command::new(javac)
        .args(["-nowarn", "-proc:none", "-d"])
        .arg(temporary.path())
        .arg("-cp")
        .arg(libraries)
        .args(&sources)
        .output()?;
    if !output.status.success() {
        return Err(io::Error::other(
            String::from_utf8_lossy(&output.stderr).into_owned(),
        ));
    }

    // The rename fails if another test has compiled the same classes in the meantime.
    match fs::rename(temporary.path(), &classes) {
        Err(error) if !classes.is_dir() => Err(error),
        _ => Ok(classes),
    }
}

pub(crate) fn curator_class_path() -> Result<OsString, MissingRequirement> {
    if let Some(path) = std::env::var_os("ZOOSCOPE_PEERS_CLASSPATH").filter(|path| !path.is_empty())
    {
        return Ok(path);
    }

    maven_class_path("curator")
}

/// The jars of a pom in `jars/`.
pub(super) fn maven_class_path(pom: &str) -> Result<OsString, MissingRequirement> {
    let jars = installed(pom).join("lib");
    let entries = fs::read_dir(&jars)
        .map_err(|_| MissingRequirement::new(jars.display().to_string(), INSTALL_HINT))?;

    // List each jar instead of using a wildcard, so that another version changes the hash of the
    // compiled classes.
    let mut jars: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    jars.sort();
    Ok(std::env::join_paths(jars).expect("paths without a colon"))
}
