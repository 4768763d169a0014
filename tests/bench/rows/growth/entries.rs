//! The commands and pages that `growth` times. Their paths are those of `ScaledCluster`.

/// Commands that change nothing, each with a text that it must print. Each runs through the
/// console, with `--zookeeper` and with `--from`, as far as its help offers these.
#[rustfmt::skip]
pub(super) const READS: &[(&str, &str)] = &[
    ("problems", "problem"),
    ("locks", "/stuck/mmmm"),
    ("who /hot", "worker-"),
    ("history /hot", "worker-"),
    ("contention", "/hot"),
    ("contention /hot", "worker-"),
    ("queues", "/mail"),
    ("backlog", "/jobs/"),
    ("backlog /mail", "/mail"),
    ("items /mail", "entry-100-"),
    ("applications", "Kafka"),
    ("ensemble", "standalone"),
    ("log", "/hot/"),
    ("ls /wide", "entry_999_0"),
    ("tree /app", "key_0_0"),
    ("get /kafka/controller", "brokerid"),
    ("stat /wide", "world"),
    ("watch /app", WATCHING),
    ("diff /app/staging /app/production", ""),
    ("export /app/staging", ""),
];

/// `watch` never exits, so its time ends with this text.
pub(super) const WATCHING: &str = "Watching";

/// Commands that build on each other, in their order. `{undo}` stands for the last undo that a
/// command has offered, and `{count}` for the number of items that a tenant has.
#[rustfmt::skip]
pub(super) const CHANGES: &[(&str, &str)] = &[
    ("create /wide/new on --yes", "To undo"),
    ("set /wide/new off --yes", "To undo"),
    ("rm /wide/new --yes", "To undo"),
    ("export /tables --output tables.jsonl.gz", ""),
    ("export /app/staging --output staging.jsonl.gz", ""),
    ("import staging.jsonl.gz /app/imported --yes", "To undo"),
    ("copy /app/staging /app/copied --yes", "To undo"),
    ("rm /app/copied --recursive --yes", "To undo"),
    ("undo {undo} --yes", ""),
    ("requeue /mail --where tenant=mmmn --confirm {count}", ""),
    ("dead-letter /mail --where tenant=mmmo --yes", ""),
    ("mute /stuck/mmmm", "/stuck/mmmm"),
    ("unmute /stuck/mmmm", "/stuck/mmmm"),
    ("release /hot --confirm hot", ""),
    ("release /stuck/mmmm --confirm mmmm", ""),
    ("mark-fault /recovered", "marked as a fault"),
    ("settings set /hot --hold 20m", ""),
    ("settings", "/hot"),
];

/// Commands that need no cluster, or only the console's data folder. They run beside the console.
#[rustfmt::skip]
pub(super) const ADMINISTRATION: &[(&str, &str)] = &[
    ("link", "http://"),
    ("hash-password", "$argon2id$"),
    ("config", "listen"),
    ("check-config", ""),
    ("test-alert --config alerts.toml", ""),
    ("audit verify", "intact"),
    ("completions bash", "zooscope"),
];

/// These commands work on no given cluster: they bring their own clients, and run until Ctrl-C.
/// The row `demo` times the start of the demo.
pub(super) const UNTIMED: &[&str] = &["demo", "demo-clients"];

/// The pages of a cluster, each with the selector of its content. `{session}` and `{audit}`
/// stand for IDs in that cluster.
#[rustfmt::skip]
pub(super) const PAGES: &[(&str, &str)] = &[
    ("overview", "[data-testid=contention-row]"),
    ("problems", "[data-testid=problem-row]"),
    ("problem?key=deadlock:/deadlock/a,/deadlock/b", "[data-testid=problem-page] h2"),
    ("incident?id=1", "[data-testid=problem-page] h2"),
    ("locks", "[data-testid=lock-row]"),
    ("lock?path=/hot", "[data-testid=waiter]"),
    ("family?pattern=/locks/order-*", "[data-testid=lock-row]"),
    ("waits", ".t-waits .path"),
    ("sessions", "[data-testid=session-row]"),
    ("session?id={session}", ".session-body .path"),
    ("client?name=worker-1", ".client-waiting a"),
    ("queues", "[data-testid=queue-row]"),
    ("queue?path=/mail", "[data-testid=item-row]"),
    ("tree?path=/wide&tab=children", "[data-testid=child-row]"),
    ("search?q=brokerid", ".t-search .path"),
    ("compare?source=/app/staging&target=/app/production", "[data-testid=compare-copy]"),
    ("applications", "[data-testid=application-row] .known"),
    ("application?key=Kafka/kafka", ".application-members a"),
    ("ensemble", "[data-testid=server]"),
    ("history", "[data-testid=history-row]"),
    ("audit", "[data-testid=audit-row]"),
    ("audit?id={audit}", "[data-testid=entry-page] dd"),
    ("approvals", "[data-testid=approvals-page]"),
    ("settings", ".catalogue"),
];
