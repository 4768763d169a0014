//! `create`, `set`, `rm`, `stat`, `tree` and `diff`, as a shell runs them.

use std::process::Stdio;

use harness::console::binary;
use harness::user::token_config;
use harness::zookeeper::{EPHEMERAL, create_children, put};
use harness::{ApiClient, Fixture, TIMEOUT};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Command;
use tokio::time::timeout;
use zookeeper_client::{Acl, Acls, AuthId, Client, Permission};

const RULES: &str = "[limits]\nactions_per_minute = 100\n\
                     [[mask]]\npath = '/*/secret'\nunless = 'admin'\n\
                     [[policy]]\npath = '/guarded/**'\nrequire = { approvals = 1 }\n";

struct Shell {
    url: String,
    folder: TempDir,
    client: Client,
    admin: ApiClient,
}

impl Shell {
    /// Builds the command that runs a shell line. The line runs as an administrator, unless it sets
    /// another `ZOOSCOPE_TOKEN`.
    fn command(&self, program: &str, option: &str, line: &str) -> Command {
        let line = line.replace("zooscope ", &format!("'{}' ", binary().display()));

        let mut command = Command::from(harness::command(program));
        command
            .args([option, &line])
            .envs([("ZOOSCOPE_URL", &*self.url), ("ZOOSCOPE_TOKEN", "admin")])
            .envs([("SHELL", "/bin/sh"), ("NO_COLOR", "1")])
            .current_dir(self.folder.path())
            .kill_on_drop(true);
        command
    }

    /// Runs a shell line, checks its exit code and that its output contains `text`, and returns the
    /// output.
    async fn expect(&self, line: &str, code: i32, text: &str) -> String {
        let mut command = self.command("sh", "-c", line);
        let output = timeout(TIMEOUT, command.stdin(Stdio::null()).output()).await;
        let output = output.unwrap().unwrap();

        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(
            output.status.code() == Some(code) && printed.contains(text),
            "{line}: {}: {printed}",
            output.status
        );
        printed
    }

    /// Runs the line in a terminal, which the program `script` provides. When the command asks its
    /// question, this awaits `meanwhile`, and then types `answer`. Returns the exit code and the
    /// screen up to the question.
    async fn answer(
        &self,
        line: &str,
        meanwhile: impl Future<Output = ()>,
        answer: &str,
    ) -> (Option<i32>, String) {
        let mut command = self.command("script", "-qefc", line);
        command.arg("/dev/null");
        let piped = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = piped.spawn().unwrap();

        let mut screen = Vec::new();
        while !screen.ends_with(b"[y/N]: ") {
            let output = process.stdout.as_mut().unwrap();
            match timeout(TIMEOUT, output.read_u8()).await {
                Ok(Ok(byte)) => screen.push(byte),
                _ => panic!("{line}: no question: {}", String::from_utf8_lossy(&screen)),
            }
        }

        meanwhile.await;
        let mut keyboard = process.stdin.take().unwrap();
        keyboard.write_all(answer.as_bytes()).await.unwrap();

        let output = timeout(TIMEOUT, process.wait_with_output()).await;
        let code = output.unwrap().unwrap().status.code();
        (code, String::from_utf8(screen).unwrap())
    }

    /// Runs the command that an output offers for its undo.
    async fn undo(&self, output: &str) -> String {
        let (_, command) = output.split_once("To undo: ").expect(output);
        let line = format!("{} --yes", command.trim_end());
        self.expect(&line, 0, "Done").await
    }

    async fn data(&self, path: &str) -> Option<Vec<u8>> {
        self.client.get_data(path).await.ok().map(|(data, _)| data)
    }
}

#[tokio::test]
async fn commands_read_and_change_znodes() {
    // Each token has its role as its name and as its secret.
    let token = |role: &str| {
        let config = token_config(role).replace("'ci'", &format!("'{role}'"));
        config.replace("role = 'viewer'", &format!("role = '{role}'"))
    };
    let rules = token("admin") + &token("viewer") + RULES;
    let fixture = Fixture::start_with_rules(&rules).await;
    let shell = Shell {
        url: fixture.console.url(""),
        folder: tempfile::tempdir().unwrap(),
        client: fixture.client().await,
        admin: fixture.console.sign_in("bob").await,
    };

    create_takes_any_data(&shell).await;
    set_never_overwrites_a_change(&shell).await;
    set_obeys_roles_and_approvals(&shell).await;
    rm_deletes_subtrees_only_on_request(&shell).await;
    rm_of_locked_out_znode_needs_its_name(&shell).await;
    tree_and_stat_describe_znodes(&shell).await;
    diff_shows_lines_unless_masked(&shell).await;
    undo_of_move_is_named_by_its_job(&shell).await;
}

async fn create_takes_any_data(shell: &Shell) {
    let create = "zooscope create /new/a/b text";
    let plan = format!("{create} --dry-run");
    shell.expect(&plan, 0, "`/new` and `/new/a`").await;
    assert_eq!(shell.data("/new").await, None);

    let create = format!("{create} --yes");
    let output = shell.expect(&create, 0, "created /new/a/b.").await;
    assert_eq!(shell.data("/new/a/b").await.unwrap(), b"text");
    shell.expect(&create, 1, "(exists)").await;
    shell.undo(&output).await;
    assert_eq!(shell.data("/new").await, None);

    let piped = r"printf '\377\000\r\n' | zooscope create /new/n- - --sequential --yes";
    shell.expect(piped, 0, "created /new/n-0000000000.").await;
    let data = shell.data("/new/n-0000000000").await;
    assert_eq!(data.unwrap(), b"\xff\0\r\n");

    for (flag, mode) in [
        ("--container", r#""mode":"container""#),
        ("--ttl 90s", r#""mode":{"ttl":90000}"#),
    ] {
        let line = format!("zooscope create /new/c {flag} --dry-run --json");
        shell.expect(&line, 0, mode).await;
    }
    for (flags, error) in [
        ("--container --sequential", "cannot be used with"),
        ("--file missing", "cannot read missing"),
        ("--file /dev/zero", "more than 16000000 bytes"),
    ] {
        let line = format!("zooscope create /new/c {flags} --yes");
        shell.expect(&line, 2, error).await;
    }
}

async fn set_never_overwrites_a_change(shell: &Shell) {
    const OLD: &[u8] = br#"{"a":1,"b":2}"#;
    const NEW: &[u8] = br#"{"a":1,"b":3}"#;

    put(&shell.client, "/config", OLD).await;
    std::fs::write(shell.folder.path().join("new.json"), NEW).unwrap();
    let set = "zooscope set /config --file new.json";

    shell.expect("zooscope set /config -y", 2, "<DATA>").await;
    shell.expect(set, 2, "add --yes").await;
    let with_reason = format!("{set} --reason test");
    shell.expect(&with_reason, 2, "add --yes").await;
    let outdated = format!("{set} --yes --if-version 7");
    shell.expect(&outdated, 1, "has version 0, not 7").await;

    let (code, screen) = shell.answer(set, async {}, "n\n").await;
    assert!(
        screen.contains(r#"-   "b":2"#) && screen.contains(r#"+   "b":3"#),
        "{screen}"
    );
    assert_eq!(code, Some(1));
    assert_eq!(shell.data("/config").await.unwrap(), OLD);

    let other_client = put(&shell.client, "/config", b"theirs");
    assert_eq!(shell.answer(set, other_client, "y\n").await.0, Some(1));
    assert_eq!(shell.data("/config").await.unwrap(), b"theirs");

    // The command reads the data from the pipe, and the confirmation from the terminal.
    let piped = "cat new.json | zooscope set /config -";
    assert_eq!(shell.answer(piped, async {}, "y\n").await.0, Some(0));
    assert_eq!(shell.data("/config").await.unwrap(), NEW);
    shell.expect(set, 0, "Done: nothing to write.").await;

    let negative = "zooscope set /config -1 --if-version 2 --yes";
    let output = shell.expect(negative, 0, "+ -1").await;
    shell.undo(&output).await;
    assert_eq!(shell.data("/config").await.unwrap(), NEW);

    let broken = "zooscope get /missing | sed s/1/2/ | zooscope set /config - --yes";
    shell.expect(broken, 2, "add --allow-empty").await;
    let named = "true | zooscope set /config --file /dev/stdin --yes";
    shell.expect(named, 2, "add --allow-empty").await;
    assert_eq!(shell.data("/config").await.unwrap(), NEW);
    shell
        .expect("zooscope create /copy - --yes", 2, "add --allow-empty")
        .await;
    assert_eq!(shell.data("/copy").await, None);
    shell
        .expect(&format!("{broken} --allow-empty"), 0, "Done")
        .await;
    assert_eq!(shell.data("/config").await.unwrap(), b"");

    // The mirror has only the start of this data.
    let long = "head -c 10000 /dev/zero | zooscope set /config - --yes";
    shell.expect(long, 0, "Binary data: 0 bytes").await;
    let output = shell.expect(long, 0, "Done: nothing to write.").await;
    assert!(!output.contains("To undo"), "{output}");
}

async fn set_obeys_roles_and_approvals(shell: &Shell) {
    put(&shell.client, "/guarded/limit", b"1").await;
    let set = "zooscope set /guarded/limit 2 --yes";

    let as_viewer = format!("ZOOSCOPE_TOKEN=viewer {set}");
    shell.expect(&as_viewer, 1, "(forbidden)").await;
    shell.expect(set, 2, "add --reason").await;

    let set = format!("{set} --reason growth");
    shell.expect(&set, 1, "(needs_approval)").await;
    assert_eq!(shell.data("/guarded/limit").await.unwrap(), b"1");

    let request = shell.admin.operations().await.remove(0);
    shell.admin.decide(&request, "approve").await.unwrap();
    shell.expect(&set, 0, "Done. Audit entry").await;

    let query = "/audit?kind=set_data&outcome=done&path=/guarded";
    let entry = shell.admin.get_json::<Value>(query).await["items"][0].take();
    assert_eq!(
        (&entry["subject"], &entry["reason"]),
        (&json!("token:admin"), &json!("growth"))
    );
}

async fn rm_deletes_subtrees_only_on_request(shell: &Shell) {
    put(&shell.client, "/small/leaf", b"1").await;
    let rm = "zooscope rm /small --yes";
    shell.expect(rm, 1, "add --recursive").await;

    let output = shell.expect(&format!("{rm} -r"), 0, "/small/leaf").await;
    assert_eq!(shell.data("/small").await, None);
    shell.expect(rm, 1, "(no_node)").await;
    shell.undo(&output).await;
    assert_eq!(shell.data("/small/leaf").await.unwrap(), b"1");

    // The deletion of this many children does not fit into one transaction.
    create_children(&shell.client, "/large", "n", 1_001, b"").await;
    let rm = "zooscope rm /large --recursive --yes";
    let output = shell.expect(rm, 0, "Done: 1002 of 1002.").await;
    assert!(output.contains("undo --job "), "{output}");
    assert_eq!(shell.data("/large").await, None);
}

async fn rm_of_locked_out_znode_needs_its_name(shell: &Shell) {
    let acl = [Acl::new(Permission::ALL, AuthId::new("ip", "192.0.2.1"))];
    let options = zookeeper_client::CreateMode::Persistent.with_acls(Acls::new(&acl));
    let created = shell.client.create("/small/closed", b"", &options).await;
    created.unwrap();

    let stat = "zooscope stat /small/closed";
    shell.expect(stat, 0, "\nversion         -\n").await;

    let rm = "zooscope rm /small/closed --yes";
    shell.expect(rm, 2, "--confirm with the text closed").await;
    let rm = format!("{rm} --confirm closed");
    let output = shell.expect(&rm, 0, "Done").await;

    assert!(!output.contains("To undo"), "{output}");
    let children = shell.client.list_children("/small").await;
    assert_eq!(children.unwrap(), ["leaf"]);
}

async fn tree_and_stat_describe_znodes(shell: &Shell) {
    put(&shell.client, "/drawn/a/b/c", b"").await;
    put(&shell.client, "/drawn/a/d\u{202e}", b"abc").await;
    put(&shell.client, "/drawn/e", b"").await;
    let member = shell.client.create("/drawn/e/f", b"", &EPHEMERAL).await;
    let (stat, _) = member.unwrap();
    shell.admin.wait_for_znode("/drawn/e/f").await;

    let tree = "/drawn\n\
                ├── a\n\
                │   ├── b  (1 child)\n\
                │   └── d\\u{202e}  (3 B)\n\
                └── e\n    \
                    └── f  (ephemeral)\n";
    shell.expect("zooscope tree /drawn", 0, tree).await;

    let owner = format!("ephemeralOwner  {:#018x}\n", stat.ephemeral_owner);
    let output = shell.expect("zooscope stat /drawn/e/f", 0, &owner).await;
    for line in [
        &format!("czxid           {:#x}\n", stat.czxid),
        "acl             world:anyone:cdrwa\n",
    ] {
        assert!(output.contains(line), "{output}");
    }
}

async fn diff_shows_lines_unless_masked(shell: &Shell) {
    for (top, value) in [("/left", "pin-1"), ("/right", "pin-2")] {
        put(&shell.client, &format!("{top}/secret"), value.as_bytes()).await;
        put(&shell.client, &format!("{top}/text"), top.as_bytes()).await;
    }

    let diff = "zooscope diff /left /right";
    let lines = "data            /right/text\n  - /left\n  + /right\n";
    let output = shell.expect(diff, 3, lines).await;
    assert!(output.contains("  - pin-1\n  + pin-2\n"), "{output}");

    let as_viewer = format!("ZOOSCOPE_TOKEN=viewer {diff}");
    let output = shell.expect(&as_viewer, 3, lines).await;
    assert!(!output.contains("pin-"), "{output}");
}

async fn undo_of_move_is_named_by_its_job(shell: &Shell) {
    let rename = "zooscope copy /small /renamed --move --yes";
    let output = shell.expect(rename, 0, "undo --job ").await;

    let output = shell.undo(&output).await;
    assert!(output.contains("Plan: undo the job "), "{output}");
    assert_eq!(shell.data("/small/leaf").await.unwrap(), b"1");
}
