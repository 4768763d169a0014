//! Short names for paths, clients, recipes and browsers.

use std::collections::BTreeSet;

use zooscope_protocol::cluster::ensemble::EnsembleServer;
use zooscope_protocol::history::RecordedContender;
use zooscope_protocol::history::client::recorded_name;
use zooscope_protocol::text::escape::url_decoded;
use zooscope_protocol::tree::location::Location;
use zooscope_protocol::zookeeper::address::host_of;
use zooscope_protocol::{LockMode, Member, RecipeNames, SessionId};

use crate::format::escape_invisible;

/// Two path segments of up to this length fit everywhere, so they need no truncation.
const SHORT_PATH_LENGTH: usize = 24;
/// The longest suffix that is never truncated. It is long enough for a sequence number or the last
/// block of a UUID.
const MAX_SUFFIX_LENGTH: usize = 12;
const MAX_VISIBLE_BYTES: usize = 1_000;

/// Splits a path so that it can be truncated in the middle. Paths mostly differ at their end, so
/// the end must stay visible.
///
/// Returns three parts: the start, which is truncated first, the last two segments, and the suffix
/// that always stays. The suffix of a pattern begins with its `*`.
pub fn split_path(path: &str) -> (&str, &str, &str) {
    let second_last_slash = path.rmatch_indices('/').nth(1);
    let (head, tail) = path.split_at(second_last_slash.map_or(0, |(at, _)| at));

    let (tail, end) = match tail.rfind('*') {
        Some(wildcard) => tail.split_at(wildcard),
        None if tail.chars().count() > SHORT_PATH_LENGTH => split_name(tail),
        None => (tail, ""),
    };
    (head, tail, end)
}

/// Returns the part that may be truncated and the suffix that stays. The suffix is the last word of
/// the name. If that word is too long or the name ends with a separator, the suffix is the last
/// [`MAX_SUFFIX_LENGTH`] characters.
pub fn split_name(name: &str) -> (&str, &str) {
    let from_end = || name.char_indices().rev();
    let longest_suffix = from_end().nth(MAX_SUFFIX_LENGTH - 1);

    let separator = from_end()
        .take(MAX_SUFFIX_LENGTH)
        .find(|(_, character)| !character.is_alphanumeric());
    let last_word = separator.map(|(at, character)| at + character.len_utf8());

    match last_word.filter(|at| *at < name.len()) {
        Some(at) => name.split_at(at),
        None => name.split_at(longest_suffix.map_or(0, |(at, _)| at)),
    }
}

/// Curator and kazoo begin a znode's name with a random ID. This function shortens that ID to its
/// first four digits.
pub fn without_random_id(name: &str) -> String {
    const UUID_LENGTH: usize = 36;
    const HEX_LENGTH: usize = 32;

    // Curator writes `_c_` and a UUID with dashes, and kazoo writes 32 hexadecimal digits. Both IDs
    // have 32 digits, and differ only in their total length.
    let start = if name.starts_with("_c_") { 3 } else { 0 };
    let is_id = |length: &usize| {
        let id = name.get(start..start + length).unwrap_or_default();
        id.bytes().filter(u8::is_ascii_hexdigit).count() == HEX_LENGTH
            && id
                .bytes()
                .all(|byte| byte.is_ascii_hexdigit() || byte == b'-')
    };

    match [HEX_LENGTH, UUID_LENGTH].into_iter().find(is_id) {
        Some(length) => format!("{}…{}", &name[..start + 4], &name[start + length..]),
        None => name.to_owned(),
    }
}

/// Prepares a name or a path for display. White space at the ends of each name becomes `␣`, because
/// it would be invisible. A text of more than 1,000 bytes loses its middle.
pub fn visible_name(text: &str) -> String {
    let mut visible = String::new();

    for (index, name) in text.split('/').enumerate() {
        let rest = name.trim_start();
        let core = rest.trim_end();
        let marks = |spaces: &str| "␣".repeat(spaces.chars().count());

        if index > 0 {
            visible.push('/');
        }
        visible.push_str(&marks(&name[..name.len() - rest.len()]));
        visible.push_str(core);
        visible.push_str(&marks(&rest[core.len()..]));
    }

    if visible.len() > MAX_VISIBLE_BYTES {
        let start = visible.floor_char_boundary(MAX_VISIBLE_BYTES / 2);
        let end = visible.ceil_char_boundary(visible.len() - MAX_VISIBLE_BYTES / 2);
        visible.replace_range(start..end, "…");
    }

    visible
}

/// Like [`visible_name`], for a single name, which is decoded if it is URL-encoded.
pub fn readable_name(name: &str) -> String {
    match url_decoded(name) {
        Some(decoded) => visible_name(&escape_invisible(&decoded).replace(['\n', '\r', '\t'], " ")),
        None => visible_name(name),
    }
}

/// Returns a distinct short name for each server: the first label of its host name, or else its
/// `myid`, or else the part of its address in which it differs from the others.
pub fn server_labels(servers: &[EnsembleServer]) -> Vec<String> {
    type Label = fn(&EnsembleServer) -> Option<String>;

    let by_host: Label = |server| {
        let label = host_of(&server.name).split('.').next()?;
        let is_name = label.starts_with(char::is_alphabetic) && server.name.contains(':');
        is_name.then(|| label.to_owned())
    };
    let by_id: Label = |server| Some(format!("Server {}", server.id.filter(|id| *id > 0)?));
    let by_ip: Label = |server| Some(host_of(&server.name).to_owned());
    let by_port: Label = |server| Some(format!("Port {}", server.name.rsplit_once(':')?.1));

    let distinct = |label: Label| {
        let labels: Vec<String> = servers.iter().map(label).collect::<Option<_>>()?;
        let different: BTreeSet<&String> = labels.iter().collect();
        (different.len() == labels.len()).then(|| labels.clone())
    };
    let addresses = || servers.iter().map(|server| server.name.clone()).collect();

    // A single server keeps its whole address, because there is room for it.
    let choices: &[Label] = match servers.len() {
        1 => &[by_host, by_id],
        _ => &[by_host, by_id, by_ip, by_port],
    };
    choices
        .iter()
        .copied()
        .find_map(distinct)
        .unwrap_or_else(addresses)
}

/// Separates a name such as `broker 1 (kafka-1:9092)` from its address, so that they can be shown
/// side by side.
pub fn split_address(name: &str) -> (&str, Option<&str>) {
    let parts = name
        .strip_suffix(')')
        .and_then(|rest| rest.rsplit_once(" ("));
    match parts {
        Some((own, address)) if host_of(address) != address => (own, Some(address)),
        _ => (name, None),
    }
}

/// Splits a sentence into parts that alternate between text and one of the `names`, beginning with
/// text. A name counts only as a whole word, so `worker-1` is not found in `worker-12`, in
/// `worker-1.eu` or in a path.
pub fn split_at_names<'a>(sentence: &'a str, names: &BTreeSet<String>) -> Vec<&'a str> {
    let ends_word = |rest: &str| {
        let rest = ["'s", "’s"]
            .iter()
            .fold(rest, |rest, ending| rest.trim_start_matches(ending));
        let rest = rest.trim_start_matches(['.', ',', ':', ';', ')', '`', '”']);
        rest.chars().next().is_none_or(char::is_whitespace)
    };

    let mut parts = Vec::new();
    let mut start = 0;
    let mut begins_word = true;
    for (at, character) in sentence.char_indices() {
        if begins_word && at >= start {
            // A name sorts after its prefixes, so the search from the end finds the longest one.
            let name = names.iter().rfind(|name| {
                !name.is_empty() && sentence[at..].strip_prefix(*name).is_some_and(ends_word)
            });
            if let Some(name) = name {
                parts.extend([&sentence[start..at], &sentence[at..at + name.len()]]);
                start = at + name.len();
            }
        }
        begins_word = character.is_whitespace() || matches!(character, '(' | '`' | '“');
    }

    parts.push(&sentence[start..]);
    parts
}

/// Whether a client is known only by its IP address.
pub fn is_address(name: &str) -> bool {
    name.trim_matches(['[', ']'])
        .parse::<std::net::IpAddr>()
        .is_ok()
}

pub fn short_session(session: SessionId) -> String {
    format!("0x…{}", &session.last8()[4..])
}

/// The name that a client has given itself.
pub fn identity_name(identity: Option<&str>) -> Option<String> {
    identity
        .filter(|identity| !identity.trim().is_empty())
        .map(escape_invisible)
}

/// Returns the name to show for a member: the client's own name, or else its address, its session
/// or its znode.
pub fn member_name(member: &Member) -> String {
    // The znode of a lease is named after the lock, so its name says nothing about the owner.
    let is_lease = member.mode == LockMode::Lease && member.sequence.is_none();
    let unnamed = if member.has_stat() && !is_lease {
        &member.name
    } else {
        "owner unknown"
    };

    client_name(
        member.identity.as_deref(),
        member.client.as_ref(),
        member.session,
        unnamed,
    )
}

pub fn contender_name(contender: &RecordedContender) -> String {
    let identity = contender.identity.as_deref();
    client_name(
        identity,
        contender.client.as_ref(),
        contender.session,
        &contender.name,
    )
}

/// A client as a page shows it, with the name that leads to its own page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedClient {
    pub label: String,
    /// `None` if neither the client's name nor its address is known.
    pub name: Option<String>,
}

impl NamedClient {
    pub fn new(label: String, identity: Option<&str>, address: Option<&str>) -> Self {
        let name = recorded_name(identity, address).map(str::to_owned);
        Self { label, name }
    }

    pub fn of_member(member: &Member) -> Self {
        let (identity, address) = (member.identity.as_deref(), member.client.as_deref());
        Self::new(member_name(member), identity, address)
    }
}

fn client_name(
    identity: Option<&str>,
    client: Option<&String>,
    session: Option<SessionId>,
    znode: &str,
) -> String {
    identity_name(identity)
        .or_else(|| client.cloned())
        .or_else(|| session.map(short_session))
        .unwrap_or_else(|| znode.to_owned())
}

/// Returns labels and values that say where a client runs. A value that is already shown as the
/// client's `name` is left out.
pub fn location_facts(location: Option<&Location>, name: &str) -> Vec<(&'static str, String)> {
    let pod = location.and_then(|location| location.pod.as_ref());
    let facts = [
        ("Host", location.and_then(|location| location.host.as_ref())),
        ("Pod", pod.map(|pod| &pod.name)),
    ];
    let surroundings = [
        ("Namespace", pod.map(|pod| &pod.namespace)),
        ("Node", pod.and_then(|pod| pod.node.as_ref())),
    ];

    let facts = facts
        .into_iter()
        .filter(|(_, value)| value.is_some_and(|value| value != name));
    facts
        .chain(surroundings)
        .filter_map(|(label, value)| Some((label, value?.clone())))
        .collect()
}

/// Returns the library of the first recipe followed by `kind`, such as `Curator mutex`. A declared
/// recipe keeps its whole name.
pub fn recipe_title(recipe: &RecipeNames, kind: &str) -> String {
    let Some(name) = recipe.0.first() else {
        return kind.to_owned();
    };

    let library = match name.split_once('.') {
        Some(("curator", _)) => "Curator",
        Some(("zookeeper" | "zookeeper-docs", _)) => "ZooKeeper",
        Some(("declared", _)) | None => name,
        Some((library, _)) => library,
    };
    format!("{library} {kind}")
}

pub fn recipe_summary(recipe: &RecipeNames) -> String {
    match recipe.0.as_slice() {
        [] => String::new(),
        [one] => one.clone(),
        [first, rest @ ..] => match rest {
            [second] => format!("{first} or {second}"),
            _ => format!("{first} or one of {} recipes like it", rest.len()),
        },
    }
}

/// The user-agent tokens of known browsers. The first match wins, because other browsers mention
/// `Chrome` and `Safari` too.
const BROWSERS: [(&str, &str); 7] = [
    ("Edg/", "Edge"),
    ("OPR/", "Opera"),
    ("Firefox/", "Firefox"),
    ("HeadlessChrome/", "Headless Chrome"),
    ("Chrome/", "Chrome"),
    ("Version/", "Safari"),
    ("curl/", "curl"),
];
const SYSTEMS: [(&str, &str); 7] = [
    ("Android", "Android"),
    ("iPhone", "iOS"),
    ("iPad", "iOS"),
    ("Windows", "Windows"),
    ("CrOS", "ChromeOS"),
    ("Mac OS X", "macOS"),
    ("Linux", "Linux"),
];

/// Returns a name such as `Chrome 156 on Linux`, or the unchanged user agent if the browser is
/// unknown.
pub fn browser_name(agent: &str) -> String {
    let browser = BROWSERS.iter().find_map(|(token, name)| {
        let (_, version) = agent.split_once(token)?;
        let major: String = version.chars().take_while(char::is_ascii_digit).collect();
        Some(format!("{name} {major}"))
    });

    let system = SYSTEMS
        .iter()
        .find(|(token, _)| agent.contains(token))
        .map(|(_, name)| *name);

    match (browser, system) {
        (Some(browser), Some(system)) => format!("{} on {system}", browser.trim_end()),
        (Some(browser), None) => browser.trim_end().to_owned(),
        (None, _) => agent.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_found_only_as_whole_words() {
        let names = ["worker-1", "api", "api 2", ""].map(str::to_owned).into();
        let split = |sentence| split_at_names(sentence, &names).join("|");

        assert_eq!(split("worker-1 and api 2."), "|worker-1| and |api 2|.");
        assert_eq!(
            split("worker-1's holds (api)"),
            "|worker-1|'s holds (|api|)"
        );
        for sentence in ["worker-12", "worker-1.eu", "/l/worker-1", "my-api", "é"] {
            assert_eq!(split(sentence), sentence);
        }
    }

    #[test]
    fn only_random_ids_are_shortened() {
        let names = [
            "_c_3f2a91bc-0000-4000-8000-000000000000-lock-0000000012",
            "3f2a91bc00004000800000000000000a__lock__0000000012",
            "entry-100-0000000012",
        ];
        assert_eq!(
            names.map(without_random_id),
            [
                "_c_3f2a…-lock-0000000012",
                "3f2a…__lock__0000000012",
                names[2]
            ]
        );
    }

    #[test]
    fn servers_get_the_shortest_distinct_label() {
        let labels = |names: [&str; 2], ids: [Option<u64>; 2]| {
            let server = |(name, id): (&str, _)| EnsembleServer {
                name: name.to_owned(),
                id,
                ..EnsembleServer::default()
            };
            server_labels(&Vec::from_iter(names.into_iter().zip(ids).map(server)))
        };
        let ids = [Some(1), Some(2)];

        assert_eq!(
            labels(["zk-a.eu:2181", "zk-b.eu:2181"], ids),
            ["zk-a", "zk-b"]
        );
        assert_eq!(
            labels(["zk.eu:2181", "zk.us:2181"], ids),
            ["Server 1", "Server 2"]
        );
        assert_eq!(
            labels(["10.0.0.1:1", "11.0.0.1:1"], [Some(1), None]),
            ["10.0.0.1", "11.0.0.1"]
        );
        assert_eq!(
            labels(["127.0.0.1:2481", "127.0.0.1:2482"], [None, None]),
            ["Port 2481", "Port 2482"]
        );
    }

    #[test]
    fn only_an_address_is_split_from_a_name() {
        assert_eq!(
            split_address("broker 1 (k:9092)"),
            ("broker 1", Some("k:9092"))
        );
        assert_eq!(split_address("worker (backup)"), ("worker (backup)", None));
    }

    #[test]
    fn name_keeps_its_number() {
        for (name, head, end) in [
            (
                "_c_9c440514-d9ad-lock-0000000041",
                "_c_9c440514-d9ad-lock-",
                "0000000041",
            ),
            (
                "af214da01b1a__lock__0000000007",
                "af214da01b1a__lock__",
                "0000000007",
            ),
            ("billing-worker-07", "billing-worker-", "07"),
            ("short", "", "short"),
            (
                "8655a3c35b1b49e3b27f40ec34836fcd",
                "8655a3c35b1b49e3b27f",
                "40ec34836fcd",
            ),
            ("ends-with-a-dash-", "ends-", "with-a-dash-"),
            (
                "\u{90ae}\u{4ef6}-\u{9650}\u{5236}",
                "\u{90ae}\u{4ef6}-",
                "\u{9650}\u{5236}",
            ),
            ("", "", ""),
        ] {
            assert_eq!(split_name(name), (head, end));
        }
    }

    #[test]
    fn spaces_at_the_ends_of_names_are_visible() {
        assert_eq!(visible_name("/a b/ c /\u{a0} "), "/a b/␣c␣/␣␣");
        assert_eq!(visible_name("/"), "/");

        let long = visible_name(&format!("a{}z", "é".repeat(100_000)));
        assert!(long.len() < 1_010 && long.starts_with('a') && long.ends_with('z'));
    }

    #[test]
    fn path_keeps_its_last_two_segments() {
        assert_eq!(
            split_path("/app/locks/billing"),
            ("/app", "/locks/billing", "")
        );
        assert_eq!(split_path("/jobs"), ("", "/jobs", ""));
        assert_eq!(split_path("/"), ("", "/", ""));
        assert_eq!(split_path("/l/order-*-eu"), ("", "/l/order-", "*-eu"));

        assert_eq!(
            split_path("/app/locks/billing/_c_9c440514-d9ad-lock-0000000041"),
            (
                "/app/locks",
                "/billing/_c_9c440514-d9ad-lock-",
                "0000000041"
            )
        );
    }

    #[test]
    fn recipe_title_names_the_first_library() {
        let title = |names: &[&str]| {
            let names = names.iter().map(|name| (*name).to_owned()).collect();
            recipe_title(&RecipeNames(names), "mutex")
        };

        assert_eq!(
            title(&["curator.InterProcessMutex", "zookeeper-client.Lock"]),
            "Curator mutex"
        );
        assert_eq!(title(&["kazoo.Lock"]), "kazoo mutex");
        assert_eq!(title(&["declared.orders"]), "declared.orders mutex");
        assert_eq!(title(&[]), "mutex");
    }

    #[test]
    fn user_agent_is_shortened() {
        let chrome = "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/156.0.0.0 Safari/537.36";
        let safari = "Mozilla/5.0 (iPhone; CPU iPhone OS 19_0 like Mac OS X) AppleWebKit/605.1 (KHTML, like Gecko) Version/19.0 Mobile/15E148 Safari/604.1";
        for (agent, short) in [
            (chrome, "Chrome 156 on Linux"),
            (safari, "Safari 19 on iOS"),
            (
                "Mozilla/5.0 (Windows NT 10.0; rv:140.0) Gecko/20100101 Firefox/140.0",
                "Firefox 140 on Windows",
            ),
            ("curl/8.5.0", "curl 8"),
            ("a script of ours", "a script of ours"),
            ("Chrome/", "Chrome"),
        ] {
            assert_eq!(browser_name(agent), short);
        }
    }
}
