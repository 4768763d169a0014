//! The examples of each command. A test parses them all.

/// Each example is a purpose and a command line.
#[rustfmt::skip]
const EXAMPLES: &[(&str, &[(&str, &str)])] = &[
    ("zooscope", &[
        ("Serve the console at http://127.0.0.1:9180", "zooscope --zookeeper zk1:2181"),
        ("Ask that console what is wrong", "zooscope problems"),
        ("Read a znode without a console", "zooscope get /app/config --zookeeper zk1:2181"),
    ]),
    ("serve", &[
        ("One ensemble", "zooscope serve --zookeeper zk1:2181,zk2:2181,zk3:2181"),
        ("Two clusters, without actions", "zooscope serve --zookeeper prod=zk1:2181 --zookeeper staging=zk9:2181 --read-only"),
        ("With sign-in, policies and alerts from a file", "zooscope serve --config /etc/zooscope/zooscope.toml"),
    ]),
    ("open", &[
        ("Look at a copy of a data directory", "zooscope open zookeeper-copy"),
        ("With a separate dataLogDir", "zooscope open /var/lib/zookeeper /var/lib/zookeeper-logs"),
    ]),
    ("demo", &[
        ("Try the console", "zooscope demo"),
        ("Begin with all problems", "zooscope demo --fast-forward"),
    ]),
    ("demo-clients", &[
        ("Put locks and queues into a ZooKeeper for tests", "zooscope demo-clients --zookeeper 127.0.0.1:2181"),
    ]),
    ("problems", &[
        ("What is wrong, and how to fix it", "zooscope problems --explain"),
        ("A check for monitoring", "zooscope problems --fail-on critical"),
        ("Whether ZooKeeper can start from its files", "zooscope problems --from /var/lib/zookeeper"),
    ]),
    ("locks", &[
        ("Follow all locks", "zooscope locks --watch"),
        ("The locks of one family", "zooscope locks --family '/locks/order-*'"),
        ("For a script, without a console", "zooscope locks --zookeeper zk1:2181 --json"),
    ]),
    ("who", &[
        ("The holder and the waiters", "zooscope who /app/locks/billing"),
        ("The same, ten minutes ago", "zooscope who /app/locks/billing --at 10m"),
    ]),
    ("history", &[
        ("The last hour", "zooscope history /app/locks/billing"),
        ("Two days, from another console", "zooscope history /app/locks/billing --since 2d --url https://ops.example.com:9180"),
        ("From ZooKeeper's own files", "zooscope history /app/locks/billing --from /var/lib/zookeeper"),
    ]),
    ("contention", &[
        ("The locks that cost the most waiting", "zooscope contention --since 1h"),
        ("Why one lock is slow, and who causes it", "zooscope contention /app/locks/billing"),
        ("The hottest keys of a family, for a script", "zooscope contention '/locks/order-*' --json"),
    ]),
    ("queues", &[
        ("Follow the length and the rates of all queues", "zooscope queues --watch"),
    ]),
    ("backlog", &[
        ("The queues that are furthest behind", "zooscope backlog --since 1h"),
        ("Why one queue is behind, and what it needs", "zooscope backlog /jobs/mail"),
        ("The last day, for a script", "zooscope backlog --since 1d --json"),
    ]),
    ("items", &[
        ("The old items of one tenant", "zooscope items /jobs/mail 'tenant=acme older:1h'"),
        ("Which tenants fill the queue", "zooscope items /jobs/mail --count-by tenant"),
        ("The first dead letters", "zooscope items /jobs/mail-dead-letter --limit 10"),
    ]),
    ("applications", &[
        ("What uses this ZooKeeper", "zooscope applications --zookeeper zk1:2181"),
    ]),
    ("ensemble", &[
        ("The servers", "zooscope ensemble"),
        ("The hosts that send the most requests", "zooscope ensemble --clients"),
        ("The sessions and directories with the most watches", "zooscope ensemble --watches"),
    ]),
    ("log", &[
        ("The deletes below /app in the last half hour of the files", "zooscope log --from /var/lib/zookeeper /app --kind deleted --since 30m"),
        ("What grew", "zooscope log --from /var/lib/zookeeper --sum path --depth 3"),
        ("Who deleted a znode, and how to get it back", "zooscope log --from /var/lib/zookeeper --deletion /app/config"),
    ]),
    ("ls", &[
        ("The children, with their sizes and owners", "zooscope ls /app"),
        ("Only the names, for a script", "zooscope ls /app --json | jq -r '.items[].name'"),
    ]),
    ("tree", &[
        ("Three levels", "zooscope tree /app --depth 3"),
        ("As it was at 01:35", "zooscope tree /app --from /var/lib/zookeeper --at 01:35"),
    ]),
    ("get", &[
        ("Read a value", "zooscope get /app/config"),
        ("Save the exact bytes", "zooscope get /app/config > config.json"),
    ]),
    ("stat", &[
        ("The versions, times and owner of a znode", "zooscope stat /app/config"),
    ]),
    ("watch", &[
        ("Follow a lock step by step, without a console", "zooscope watch /app/locks/billing --zookeeper zk1:2181"),
        ("All changes, through the running console", "zooscope watch"),
        ("Only deletions, for a script", "zooscope watch /app --json | jq -c 'select(.kind == \"deleted\")'"),
    ]),
    ("diff", &[
        ("Two clusters", "zooscope diff /app /app --source-cluster staging --cluster prod"),
        ("ZooKeeper's files against the live cluster", "zooscope diff /app --from /var/lib/zookeeper --at 01:35"),
        ("Two moments in the files", "zooscope diff /app --from /var/lib/zookeeper --at 01:35 --target-at 01:40"),
        ("An export against the files", "zooscope diff /app --from /var/lib/zookeeper --at 01:35 --file app.jsonl.gz"),
    ]),
    ("export", &[
        ("Save a subtree", "zooscope export /app --output app.jsonl.gz"),
        ("As it was at 01:35", "zooscope export /app --from /var/lib/zookeeper --at 01:35 --output app.jsonl.gz"),
    ]),
    ("create", &[
        ("A znode with data, and its missing parents", "zooscope create /app/flags/dark-mode on"),
        ("With the data of a file, without a question", "zooscope create /app/config --file config.json --yes"),
    ]),
    ("set", &[
        ("Change a value", "zooscope set /app/flags/dark-mode off"),
        ("Show the lines that a file would change", "zooscope set /app/config --file config.json --dry-run"),
        ("In a script, unless another client was faster", "zooscope set /app/config - --if-version 7 --yes < config.json"),
    ]),
    ("rm", &[
        ("Delete a znode", "zooscope rm /app/flags/dark-mode"),
        ("Show what the deletion of a subtree would remove", "zooscope rm /app/flags --recursive --dry-run"),
        ("Drop the expired items of a queue", "zooscope rm /jobs/mail --where older:2d"),
    ]),
    ("copy", &[
        ("Show what a copy from staging would change", "zooscope copy /app /app --source-cluster staging --cluster prod --replace --dry-run"),
        ("Rename a subtree", "zooscope copy /app/old /app/new --move"),
    ]),
    ("import", &[
        ("Show what an import would create", "zooscope import app.jsonl.gz --dry-run"),
        ("Import it at another path", "zooscope import app.jsonl.gz /app-restored"),
    ]),
    ("release", &[
        ("Show the plan and its risks", "zooscope release /app/locks/billing --dry-run"),
        ("Release it without questions", "zooscope release /app/locks/billing --reason 'The worker hangs' --confirm billing"),
    ]),
    ("requeue", &[
        ("Show the plan for a stuck item", "zooscope requeue /jobs/mail --force --dry-run"),
        ("Move one item to the end", "zooscope requeue /jobs/mail/queue-0000000007 --to end"),
        ("Let the items of one tenant go first", "zooscope requeue /jobs/mail --where tenant=acme --to priority=1"),
        ("Bring 500 dead letters back, five a second", "zooscope requeue /jobs/mail-dead-letter --all --limit 500 --per-second 5"),
    ]),
    ("dead-letter", &[
        ("Show the plan for a poison item", "zooscope dead-letter /jobs/mail --dry-run"),
        ("Move one item", "zooscope dead-letter /jobs/mail/queue-0000000007 --reason 'Bad address'"),
        ("Move one tenant aside", "zooscope dead-letter /jobs/mail --where tenant=acme"),
        ("Park the newest items of a queue that is too long", "zooscope dead-letter /jobs/mail --newest 20000"),
    ]),
    ("undo", &[
        ("An action, by the audit entry that its command printed", "zooscope undo AUDIT_ID"),
        ("Show how an import or a copy would be undone", "zooscope undo --job DIGEST --dry-run"),
    ]),
    ("mute", &[
        ("A stuck lock, while you repair it", "zooscope mute /locks/billing"),
        ("The problem of incident 17, for a day", "zooscope mute 17 --for 1d"),
    ]),
    ("unmute", &[
        ("By its lock", "zooscope unmute /locks/billing"),
        ("By the key in its alert", "zooscope unmute low_disk_space"),
    ]),
    ("mark-fault", &[
        ("The last incident of a lock, which was an outage", "zooscope mark-fault /locks/billing"),
        ("By the number in its alert", "zooscope mark-fault 17"),
    ]),
    ("settings", &[
        ("All of them", "zooscope settings"),
        ("A lock that a batch holds for long", "zooscope settings set /locks/export --hold 20m"),
        ("Return to the learned limits", "zooscope settings remove /locks/export"),
    ]),
    ("link", &[
        ("For the console of the Debian package", "zooscope link --data-dir /var/lib/zooscope"),
    ]),
    ("invite", &[
        ("A link that ann can open within a day", "zooscope invite ann --expires 1d"),
        ("The invitations with their IDs", "zooscope invite --list"),
    ]),
    ("hash-password", &[
        ("Type the password", "zooscope hash-password"),
        ("Read it from a file", "zooscope hash-password < password.txt"),
    ]),
    ("config", &[
        ("Where each setting comes from", "zooscope config --config /etc/zooscope/zooscope.toml"),
    ]),
    ("check-config", &[
        ("Before a restart", "zooscope check-config --config /etc/zooscope/zooscope.toml"),
    ]),
    ("remove-cluster", &[
        ("Remove the saved cluster staging", "zooscope remove-cluster staging --data-dir /var/lib/zooscope"),
    ]),
    ("test-alert", &[
        ("Check that alerts arrive", "zooscope test-alert --config /etc/zooscope/zooscope.toml"),
    ]),
    ("audit", &[
        ("Check the log in the configured data folder", "zooscope audit verify"),
    ]),
    ("verify", &[
        ("Check the log of the Debian package", "zooscope audit verify --data-dir /var/lib/zooscope"),
    ]),
    ("set-aside", &[
        ("After `verify` has found damage", "zooscope audit set-aside --data-dir /var/lib/zooscope"),
    ]),
    ("completions", &[
        ("For bash", "zooscope completions bash > ~/.local/share/bash-completion/completions/zooscope"),
        ("For fish", "zooscope completions fish > ~/.config/fish/completions/zooscope.fish"),
    ]),
];

pub(super) fn examples(command: &str) -> &'static [(&'static str, &'static str)] {
    let found = EXAMPLES.iter().find(|(name, _)| *name == command);
    found.map_or(&[], |(_, examples)| examples)
}
