//! Merges the configuration file with the `ZOOSCOPE__…` variables, and lists the source of each
//! value.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use toml::{Table, Value};
use zooscope_host::desktop::resolve_path;
use zooscope_protocol::AuthMode;

use super::{Config, Error, Flags, invalid};

/// The prefix of the variables that set keys. It has two underscores, because Kubernetes sets
/// `ZOOSCOPE_PORT` and other variables for a service called `zooscope`.
const PREFIX: &str = "ZOOSCOPE__";
/// The example configuration. A test checks that its values are the defaults.
const EXAMPLE: &str = include_str!("../../console.example.toml");
/// The keys that name a file, besides those that end with `_file`.
const FILE_KEYS: [&str; 5] = ["ca", "certificate", "key", "keystore", "keytab"];
const SECRET_KEYS: [&str; 3] = ["password", "sha256", "url"];

/// The values of the file, overridden by those of the environment.
#[derive(Debug, Default)]
pub(super) struct Sources {
    pub(super) file: Option<PathBuf>,
    pub(super) text: String,
    pub(super) file_has_passwords: bool,
    table: Table,
    /// The keys that variables set, such as `cluster.0.name`.
    variable_keys: Vec<String>,
}

/// A value of the configuration that is in force.
#[derive(Debug)]
pub struct Setting {
    pub key: String,
    pub value: Value,
    /// Where the value comes from: a flag, a variable, the file, or `default`.
    pub source: String,
}

impl Setting {
    /// The last part of the key.
    pub(super) fn name(&self) -> &str {
        self.key.rsplit('.').next().unwrap_or_default()
    }
}

impl Sources {
    pub(super) fn read(flags: &Flags) -> Result<Self, Error> {
        let mut sources = flags
            .config
            .as_deref()
            .map(Self::read_file)
            .transpose()?
            .unwrap_or_default();
        if flags.demo {
            sources.table = toml::from_str(zooscope_demo::CONSOLE_CONFIG)
                .map_err(|error| Error::value("config", error.message()))?;
        }

        let lossy = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
        sources.apply(std::env::vars_os().map(|(name, value)| (lossy(name), lossy(value))))?;
        let cluster_key = sources
            .variable_keys
            .iter()
            .find(|key| is_within(key, "cluster"));
        if let Some(key) = cluster_key
            && !flags.zookeeper.is_empty()
        {
            let why = "--zookeeper and ZOOSCOPE_ZOOKEEPER would override this; set ZOOSCOPE__CLUSTER__0__ZOOKEEPER instead";
            return invalid(variable_name(key), why);
        }

        Ok(sources)
    }

    fn read_file(path: &Path) -> Result<Self, Error> {
        let text = zooscope_host::text::read(path).map_err(|source| Error::Unreadable {
            path: path.to_owned(),
            source,
        })?;

        let mut table: Table = toml::from_str(&text).map_err(|error| {
            // The parser's full message would quote the line, which may contain a secret.
            let line = line_of(&error, &text);
            let has_backslash = text
                .lines()
                .nth(line - 1)
                .is_some_and(|it| it.contains('\\'));
            let advice = match has_backslash {
                true => "; a text with backslashes needs single quotes",
                false => "",
            };

            Error::value(
                "config",
                format!(
                    "correct line {line} of `{}`: {}{advice}",
                    path.display(),
                    error.message()
                ),
            )
        })?;

        let folder = path.parent().unwrap_or(Path::new(""));
        for (name, value) in &mut table {
            resolve_paths(name, value, folder).map_err(|why| Error::value(name, why))?;
        }

        let file_has_passwords = table
            .get("auth")
            .and_then(|auth| auth.get("user"))
            .is_some();

        Ok(Self {
            file: Some(path.to_owned()),
            text,
            file_has_passwords,
            table,
            variable_keys: Vec::new(),
        })
    }

    fn apply(&mut self, variables: impl Iterator<Item = (String, String)>) -> Result<(), Error> {
        let mut values = Vec::new();
        for (name, text) in variables {
            match name.strip_prefix(PREFIX) {
                Some(key) => values.push((
                    key.to_ascii_lowercase().replace("__", "."),
                    parse_value(&text),
                )),
                None => refuse_unknown(&name, &text)?,
            }
        }

        // Indexes are sorted as numbers, because entry 2 of a list must be created before entry 10.
        let order = |part: &str| (part.parse::<usize>().ok(), part.to_owned());
        values.sort_by_cached_key(|(key, _)| key.split('.').map(order).collect::<Vec<_>>());

        for (key, mut value) in values {
            let invalid = |why| Error::value(variable_name(&key), why);
            let name = key.rsplit('.').next().unwrap_or_default();
            resolve_paths(name, &mut value, Path::new("")).map_err(invalid)?;

            *entry(&mut self.table, &key).map_err(invalid)? = value;
            self.variable_keys.push(key);
        }
        Ok(())
    }

    pub(super) fn parse<T: DeserializeOwned>(&self) -> Result<T, Error> {
        serde_path_to_error::deserialize(Value::Table(self.table.clone())).map_err(|error| {
            let key = error.path().to_string().replace('[', ".").replace(']', "");
            let why = without_value(error.inner().message());
            let source = self.source(&key);
            let advice = if why.ends_with("expected a string") {
                "add quotes in"
            } else {
                "correct"
            };
            Error::value(key, format!("{why}; {advice} {source}"))
        })
    }

    /// Names where a key gets its value: the last variable that sets the key, one of its parents or
    /// one of its children, or else the file. If there is neither, it names the variable that would
    /// set the key.
    fn source(&self, key: &str) -> String {
        let is_related = |other: &&String| is_within(key, other) || is_within(other, key);
        match (self.variable_keys.iter().rfind(is_related), &self.file) {
            (None, Some(file)) => file.display().to_string(),
            (related, _) => variable_name(related.map_or(key, String::as_str)),
        }
    }
}

impl Config {
    /// The values that are in force, without secrets.
    pub fn settings(&self) -> Result<Vec<Setting>, Error> {
        let mut settings = self.settings_with_secrets(Sources::read(&self.flags)?);

        for setting in &mut settings {
            if SECRET_KEYS.contains(&setting.name()) {
                setting.value = "(hidden)".into();
            }
        }
        Ok(settings)
    }

    pub(super) fn settings_with_secrets(&self, mut sources: Sources) -> Vec<Setting> {
        let flags = &self.flags;
        if !flags.zookeeper.is_empty() {
            sources.table.remove("cluster");
        }

        let mut defaults: Table = toml::from_str(EXAMPLE).unwrap_or_default();
        // The example has the defaults of one cluster. They are repeated for each configured
        // cluster.
        if let Some(Value::Array(clusters)) = defaults.get_mut("cluster") {
            *clusters = clusters
                .iter()
                .cycle()
                .take(self.clusters.len())
                .cloned()
                .collect();
        }

        // A later value replaces an earlier one: defaults, then the file and variables, then flags.
        let mut settings = BTreeMap::new();
        let mut add = |key: &str, value: Value, source: &str| {
            settings.insert(
                key.to_owned(),
                Setting {
                    key: key.to_owned(),
                    value,
                    source: source.to_owned(),
                },
            );
        };

        flatten(defaults)
            .into_iter()
            .for_each(|(key, value)| add(&key, value, "default"));
        add(
            "edit_clusters",
            self.check_cluster_editing().is_ok().into(),
            "default",
        );
        add(
            "data_dir",
            self.data_dir.display().to_string().into(),
            "default",
        );
        add("auth.mode", self.auth.mode.to_string().into(), "default");
        add(
            "auth.idle",
            humantime::format_duration(self.auth.idle)
                .to_string()
                .into(),
            "default",
        );

        for (key, value) in flatten(sources.table.clone()) {
            add(&key, value, &sources.source(&key));
        }
        if let Some(listen) = &flags.listen {
            add("listen", listen.clone().into(), &flag_source("listen"));
        }

        if let Some(folder) = &flags.data_dir {
            add(
                "data_dir",
                folder.display().to_string().into(),
                &flag_source("data-dir"),
            );
        }

        if flags.read_only {
            add("read_only", true.into(), &flag_source("read-only"));
        }

        for (index, cluster) in self.clusters.iter().take(flags.zookeeper.len()).enumerate() {
            let connect = cluster.mirror_access.connect.to_string();
            let source = flag_source("zookeeper");
            add(
                &format!("cluster.{index}.name"),
                cluster.name.clone().into(),
                &source,
            );

            add(
                &format!("cluster.{index}.zookeeper"),
                connect.into(),
                &source,
            );
        }

        for (key, value, flag) in flags.login.settings() {
            add(&format!("cluster.0.{key}"), value, flag);
        }

        if self.auth.mode != AuthMode::None {
            settings.remove("auth.loopback_role");
            settings.remove("auth.trust_local_users");
        }
        settings.into_values().collect()
    }
}

/// Returns whether the value of a key is the path of a file. `name` is the last part of the key.
pub(super) fn names_file(name: &str) -> bool {
    name.ends_with("_file") || FILE_KEYS.contains(&name)
}

/// Resolves relative paths against the folder of the configuration file, because the current folder
/// may belong to another user.
fn resolve_paths(name: &str, value: &mut Value, folder: &Path) -> Result<(), String> {
    match value {
        Value::String(path) if name == "data_dir" || names_file(name) => {
            let resolved = resolve_path(Path::new(path), folder)?;
            *path = resolved.to_string_lossy().into_owned();
        }
        Value::Table(table) => {
            for (name, value) in table {
                resolve_paths(name, value, folder)?;
            }
        }
        Value::Array(list) => {
            for value in list {
                resolve_paths(name, value, folder)?;
            }
        }
        _ => {}
    }
    Ok(())
}

/// Returns the number of the line in which the TOML parser has found an error.
pub(super) fn line_of(error: &toml::de::Error, text: &str) -> usize {
    let offset = error.span().map_or(0, |span| span.start);
    let before = text.bytes().take(offset);
    1 + before.filter(|byte| *byte == b'\n').count()
}

/// Removes the quoted value from an error message of serde, because the value may be a secret that
/// was entered in the wrong place.
pub(super) fn without_value(message: &str) -> String {
    let kinds = ["invalid type", "invalid value", "unknown variant"];
    if !kinds.iter().any(|kind| message.starts_with(kind)) {
        return message.to_owned();
    }
    match message.rsplit_once(", expected ") {
        Some((_, expected)) => format!("invalid value, expected {expected}"),
        None => "invalid value".to_owned(),
    }
}

/// Names the source of a flag's value: the flag itself if it is on the command line, and otherwise
/// its environment variable.
fn flag_source(name: &str) -> String {
    let flag = format!("--{name}");
    let is_argument =
        std::env::args_os().any(|argument| argument.to_string_lossy().starts_with(&flag));
    if is_argument {
        flag
    } else {
        format!("ZOOSCOPE_{}", name.to_uppercase().replace('-', "_"))
    }
}

fn variable_name(key: &str) -> String {
    format!("{PREFIX}{}", key.to_ascii_uppercase().replace('.', "__"))
}

fn is_within(key: &str, parent: &str) -> bool {
    key.strip_prefix(parent)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Refuses an unknown `ZOOSCOPE_…` variable. Otherwise a misspelling such as `ZOOSCOPE_AUTH_MODE`
/// would start a console without sign-in.
fn refuse_unknown(name: &str, value: &str) -> Result<(), Error> {
    const KNOWN: [&str; 13] = [
        "CLIENT_LOG",
        "CLUSTER",
        "CONFIG",
        "DATA_DIR",
        "LISTEN",
        "LOG",
        "LOG_FORMAT",
        "NO_BROWSER",
        "PYTHON",
        "READ_ONLY",
        "TOKEN",
        "URL",
        "ZOOKEEPER",
    ];

    let Some(rest) = name.strip_prefix("ZOOSCOPE_") else {
        return Ok(());
    };

    // Kubernetes sets `<service>_PORT` to a URL. A plain number is a user's attempt to set the
    // port.
    let is_service_url = name.ends_with("_PORT") && value.contains("://");
    let is_from_kubernetes =
        is_service_url || name.contains("_SERVICE_") || name.contains("_PORT_");
    let is_from_tests = matches!(rest, "BIN" | "FAILPOINTS") || rest.starts_with("PEERS_");
    if KNOWN.contains(&rest) || is_from_kubernetes || is_from_tests {
        return Ok(());
    }
    if name.ends_with("_PORT") {
        return invalid(
            name,
            "unknown variable; set the port with ZOOSCOPE_LISTEN, as in 127.0.0.1:9180",
        );
    }

    invalid(
        name,
        "unknown variable; check its spelling, and write keys with two underscores, as in ZOOSCOPE__AUTH__MODE",
    )
}

/// Parses the value of a variable as TOML, except that text needs no quotes. No key takes a date or
/// a fraction, so such values are treated as text too.
fn parse_value(text: &str) -> Value {
    match text.parse() {
        Ok(Value::Datetime(_) | Value::Float(_)) | Err(_) => text.into(),
        Ok(value) => value,
    }
}

/// Returns the value at a key such as `cluster.0.name`, and creates the tables and lists on the way
/// if they are missing.
fn entry<'a>(table: &'a mut Table, key: &str) -> Result<&'a mut Value, String> {
    let empty = || Value::Table(Table::new());
    let mut parts = key.split('.');
    let mut value = table
        .entry(parts.next().unwrap_or_default())
        .or_insert_with(empty);
    for part in parts {
        let index = part.parse::<usize>().ok();
        // A missing value is first created as an empty table. It becomes a list if a number follows
        // in the key.
        if index.is_some() && *value == empty() {
            *value = Value::Array(Vec::new());
        }

        value = match (value, index) {
            (Value::Table(table), None) => table.entry(part).or_insert_with(empty),
            (Value::Array(list), index) => {
                let next = list.len();
                let index = index.filter(|index| *index <= next).ok_or_else(|| {
                    format!("lists are numbered from 0; write {next} instead of `{part}`")
                })?;
                list.resize_with(next.max(index + 1), empty);
                &mut list[index]
            }
            _ => {
                return Err(format!(
                    "there is no key `{part}` here; see console.example.toml"
                ));
            }
        };
    }

    Ok(value)
}

/// Flattens a table into a map from complete keys to values. Lists of plain values stay whole.
fn flatten(table: Table) -> BTreeMap<String, Value> {
    let mut values = BTreeMap::new();
    let mut pending = Vec::from_iter(table);
    while let Some((key, value)) = pending.pop() {
        match value {
            Value::Table(table) => {
                pending.extend(
                    table
                        .into_iter()
                        .map(|(name, value)| (format!("{key}.{name}"), value)),
                );
            }
            Value::Array(list) if list.iter().any(Value::is_table) => {
                pending.extend(
                    list.into_iter()
                        .enumerate()
                        .map(|(index, value)| (format!("{key}.{index}"), value)),
                );
            }
            value => drop(values.insert(key, value)),
        }
    }

    values
}

#[cfg(test)]
mod tests {
    use super::super::File;
    use super::*;

    #[test]
    fn every_example_key_works_as_variable() {
        // The keys that are commented out in the example count too.
        let lines = EXAMPLE
            .lines()
            .map(|line| line.trim_start_matches('#'))
            .filter(|line| line.parse::<Table>().is_ok());
        let text = lines.collect::<Vec<_>>().join("\n");
        let values = flatten(text.parse().unwrap());
        assert!(values.len() > 110, "{}", values.len());

        let mut sources = Sources::default();
        let unquoted = |value: &Value| {
            value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned)
        };

        sources
            .apply(
                values
                    .iter()
                    .map(|(key, value)| (variable_name(key), unquoted(value))),
            )
            .unwrap();

        assert_eq!(
            sources.parse::<File>().unwrap(),
            toml::from_str(&text).unwrap()
        );
    }

    #[test]
    fn file_is_decoded_or_refused_with_its_line() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |bytes: &[u8]| {
            std::fs::write(&file, bytes).unwrap();
            Sources::read_file(file.path()).map_err(|error| zooscope_host::error_chain(&error))
        };

        let text = "\u{feff}# Notes\r\nbase_path = '/café'\r\n";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let table = read(&utf16).unwrap().table;
        assert_eq!(table["base_path"].as_str(), Some("/café"));

        let error = read(b"read_only = true\n# Caf\xe9\n").err().unwrap();
        assert!(error.contains("`: line 2 is not UTF-8"), "{error}");

        let error = read(br#"data_dir = "C:\Users\ann""#).err().unwrap();
        assert!(error.contains("needs single quotes"), "{error}");
        assert!(read(br"data_dir = 'C:\Users\ann'").is_ok());
    }

    #[test]
    fn list_can_have_more_than_ten_entries() {
        let mut sources = Sources::default();
        sources
            .apply((0..12).rev().map(|index| {
                (
                    format!("{PREFIX}ALLOWED_HOSTS__{index}"),
                    format!("h{index}"),
                )
            }))
            .unwrap();
        assert_eq!(sources.parse::<File>().unwrap().allowed_hosts[11], "h11");
    }

    #[test]
    fn variables_of_kubernetes_services_are_ignored() {
        let variables = [
            ("ZOOSCOPE_PORT", "tcp://10.0.0.1:9180"),
            ("ZOOSCOPE_OPS_PORT", "tcp://10.0.0.2:9181"),
            ("ZOOSCOPE_PORT_9180_TCP", "tcp://10.0.0.1:9180"),
            ("ZOOSCOPE_PORT_9180_TCP_PORT", "9180"),
            ("ZOOSCOPE_SERVICE_HOST", "10.0.0.1"),
            ("ZOOSCOPE_SERVICE_PORT", "9180"),
        ];
        let variables = variables
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value.to_owned()));
        Sources::default().apply(variables).unwrap();
    }

    #[test]
    fn errors_name_the_variable() {
        for name in [
            "ZOOSCOPE__AUTH__MOD",
            "ZOOSCOPE__AUHT__MODE",
            "ZOOSCOPE__HISTORY__KEEP_DAYS",
            "ZOOSCOPE__CLUSTER__1__NAME",
            "ZOOSCOPE__CLUSTER__NAME",
            "ZOOSCOPE_AUTH_MODE",
            "ZOOSCOPE_READONLY",
            "ZOOSCOPE_LISTEN_PORT",
            "ZOOSCOPE_PORT",
        ] {
            let mut sources = Sources::default();
            let applied = sources.apply([(name.to_owned(), "x".to_owned())].into_iter());
            let error = applied
                .and_then(|()| sources.parse::<File>())
                .unwrap_err()
                .to_string();

            assert!(
                error.contains(name) && !error.contains('\n'),
                "{name}: {error}"
            );
        }
    }
}
