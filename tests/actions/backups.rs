//! Tests that `export`, `import`, `copy`, `diff` and `undo` report anything that they leave out,
//! and accept the same input as ZooKeeper and other tools.

use std::path::Path;

use harness::console::{FILES_CLUSTER, run_command_with_env};
use harness::exact_tree::{
    ALL, ExactZnode, OWNER, TreeClient, anyone, assert_continues, digest_entry, exact_tree,
};
use harness::operation::{import, transfer};
use harness::zookeeper::{Options, options, put, walk};
use harness::{Console, Fixture, ObjectState, data_directory};
use serde_json::{Value, json};
use zookeeper_client::{Acls, Client};
use zooscope_protocol::action::{EffectCode, SetAcl, SetData, WarningCode};
use zooscope_protocol::cluster::files::{Certainty, FilesSummary};
use zooscope_protocol::{AclEntry, Action, Bytes, RefusalCode, Zxid};

use crate::moves::{put_all, values};

/// Runs a command, checks its exit code and that its output contains `text`, and returns the
/// output.
pub(crate) async fn expect(console: &Console, command: &str, code: i32, text: &str) -> String {
    let arguments: Vec<&str> = command.split(' ').collect();
    let (actual, output) =
        run_command_with_env(&arguments, &[("ZOOSCOPE_URL", &console.url(""))]).await;

    assert!(
        actual == Some(code) && output.contains(text),
        "{command}: exit code {actual:?}: {output}"
    );
    output
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

#[tokio::test]
#[expect(clippy::too_many_lines, reason = "the cases share one ZooKeeper")]
async fn incomplete_result_has_its_own_exit_code() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("backup.gz");
    let file = text(&file);

    let tree = exact_tree([
        ("", ExactZnode::null()),
        ("/member", ExactZnode::null().ephemeral()),
        ("/public", ExactZnode::new("1")),
    ]);
    trees.write("/x", &tree).await;
    expect(
        console,
        &format!("export /x -o {file}"),
        0,
        "Done: 2 saved, 1 ephemeral znode stays behind.",
    )
    .await;
    expect(
        console,
        "copy /x /whole --reason test --confirm whole",
        0,
        "Done: 2 of 2, 1 ephemeral",
    )
    .await;

    // The console may not read this znode, so ZooKeeper sends it no event about it. Each command
    // must still report the znode as left out.
    let private = ExactZnode::new("2").with_acl([digest_entry(OWNER, ALL)]);
    trees
        .write("/x/private", &exact_tree([("", private)]))
        .await;
    for (command, last_line) in [
        (
            format!("export /x -o {file}"),
            "2 saved, 1 znode is left out",
        ),
        (
            format!("import {file} /NAME --reason test --confirm NAME"),
            "2 of 2, 1 znode is left out",
        ),
        (
            "copy /x /c-NAME --reason test --confirm c-NAME".to_owned(),
            "2 of 2, 1 znode is left out",
        ),
    ] {
        // Each command runs twice, with a new target in place of `NAME`: first it fails, and then
        // the flag accepts the same result.
        let output = expect(console, &command.replace("NAME", "a"), 4, "/private").await;
        assert!(
            output.lines().last().unwrap().contains(last_line) && !output.contains("Done"),
            "{output}"
        );

        let accepted = format!("{} --allow-incomplete", command.replace("NAME", "b"));
        expect(console, &accepted, 0, &format!("Incomplete: {last_line}")).await;
    }
    let download = console
        .request("GET", "/clusters/test/export?path=/x&allow_incomplete=true")
        .send()
        .await
        .unwrap();
    assert!(format!("{:?}", download.headers()).contains("-incomplete.jsonl.gz"));

    // The move leaves out a znode that has other data in the target, and its undo keeps a znode
    // that was edited afterwards.
    put_all(
        &trees.client,
        "",
        &["/m/a=1", "/m/b=2", "/m/c=3", "/n/a=other"],
    )
    .await;
    let output = expect(
        console,
        "copy /m /n --move --reason test --confirm n",
        4,
        "1 znode is left out",
    )
    .await;
    let job = output.trim_end().rsplit(' ').next().unwrap();
    put_all(&trees.client, "/n", &["/b=edited"]).await;
    expect(
        console,
        &format!("undo --job {job} --reason test --confirm 3"),
        4,
        "3 of 3, 1 znode is left out",
    )
    .await;

    // Repeating the command succeeds, so a script can run twice.
    expect(
        console,
        "copy /m /n --reason test --confirm n --allow-incomplete",
        0,
        "Incomplete",
    )
    .await;
    expect(
        console,
        "copy /m /n --reason test --confirm n",
        4,
        "nothing to write, 2 znodes are left out",
    )
    .await;
    expect(
        console,
        "copy /x/public /whole/public",
        0,
        "Done: nothing to write.",
    )
    .await;

    // The copy cannot write into the held lock in the target. Leaving out a znode that is not a
    // contender makes the copy incomplete.
    let kazoo = fixture.kazoo().await;
    kazoo.hold_lock("holder", "/used/job").await;
    put_all(
        &trees.client,
        "/plain",
        &["/job/config=precious", "/other=1"],
    )
    .await;
    expect(
        console,
        "copy /plain /used --reason test --confirm used",
        4,
        "/used/job/config",
    )
    .await;

    // An emptied queue differs from a new one only in its sequence counter.
    trees
        .write(
            "/drained",
            &exact_tree([("", ExactZnode::null().with_counter(10))]),
        )
        .await;
    trees
        .write("/fresh", &exact_tree([("", ExactZnode::null())]))
        .await;
    expect(console, "diff /drained /fresh", 3, "lower counter   /fresh").await;
    expect(console, "diff /fresh /drained", 0, "1 the same").await;
    expect(
        console,
        "copy /drained /fresh --reason test --confirm fresh",
        0,
        "Done",
    )
    .await;
    expect(console, "diff /drained /fresh", 0, "1 the same").await;
}

#[tokio::test]
async fn large_znode_is_written_if_the_server_accepts_it() {
    let raised = Options {
        java: vec!["-Djute.maxbuffer=8388608".to_owned()],
        ..options()
    };
    let (raised, default) = tokio::join!(Fixture::start_with(raised, ""), Fixture::start());
    // The data has about 2 MB, which is above ZooKeeper's default limit of 1 MiB.
    let data = b"alpha,beta,gamma\n".repeat(116_000);

    for (fixture, is_accepted) in [(&raised, true), (&default, false)] {
        put(&fixture.client().await, "/configs/synonyms", b"").await;
        let target = fixture.console.wait_for_target("/configs/synonyms").await;
        let data = Bytes(data.clone());

        let review = fixture
            .console
            .review(&Action::SetData(SetData { target, data }))
            .await;
        assert!(review.has_warning(WarningCode::AboveDefaultMaxbuffer));
        let result = fixture
            .console
            .execute(&review.digest, &review.confirmation())
            .await;
        let refusal = result.unwrap().refusal.map(|refusal| refusal.code);
        assert_eq!(refusal, (!is_accepted).then_some(RefusalCode::DataTooLarge));
    }

    let console = &raised.console;
    let upload = console
        .upload(console.export("test", "/configs").await)
        .await;
    let client = raised.client().await;
    for request in [
        import(&upload, "/imported", json!({})),
        transfer("move", "/configs", "/moved", json!({})),
    ] {
        let review = console.review(&request).await;
        assert!(review.has_warning(WarningCode::AboveDefaultMaxbuffer));
        console.run(&review).await;

        let path = format!("{}/synonyms", request["to"].as_str().unwrap());
        assert!(client.get_data(&path).await.unwrap().0 == data, "{path}");
    }
}

/// A subtree as ZooNavigator exports it.
async fn zoonavigator_tree(client: &Client, path: &str) -> Value {
    let mut children = Vec::new();
    for name in client.list_children(path).await.unwrap() {
        children.push(Box::pin(zoonavigator_tree(client, &format!("{path}/{name}"))).await);
    }

    let data = Bytes(client.get_data(path).await.unwrap().0);
    let permissions = ["read", "write", "create", "delete", "admin"];
    let acl = json!([{"scheme": "world", "id": "anyone", "permissions": permissions}]);
    json!({"h": {"path": path, "data": data, "acl": acl}, "t": children})
}

#[tokio::test]
async fn members_of_locks_in_a_foreign_file_stay_behind() {
    let fixture = Fixture::start().await;
    let (console, client, kazoo) = (
        &fixture.console,
        fixture.client().await,
        fixture.kazoo().await,
    );
    let recipes = [
        ("Lock", json!({})),
        ("WriteLock", json!({})),
        ("Semaphore", json!({"leases": 1})),
    ];

    for (kind, options) in &recipes {
        kazoo
            .create_client(kind, kind, &format!("/app/{kind}"), options.clone())
            .await;
        kazoo.hold(kind).await;
    }
    kazoo
        .create_client("queue", "Queue", "/app/queue", json!({}))
        .await;
    kazoo.put("queue", "item").await;

    let file = json!([zoonavigator_tree(&client, "/app").await]);
    let upload = console.upload(file.to_string().into_bytes()).await;
    let review = console.review(&import(&upload, "/new", json!({}))).await;
    assert!(
        review.has_warning(WarningCode::EphemeralsBecomePersistent)
            && review.has_effect(EffectCode::LockMembersStay)
    );
    assert_eq!(review.excluded, []);
    console.run(&review).await;

    for (kind, options) in recipes {
        let name = format!("next {kind}");
        kazoo
            .create_client(&name, kind, &format!("/new/{kind}"), options)
            .await;
        kazoo.start_acquiring(&name).await;
        kazoo.wait_for_state(&name, ObjectState::Holding).await;
    }
    assert_eq!(
        values(&client, "/new/queue").await,
        ["/entry-100-0000000000=item"]
    );
}

#[tokio::test]
async fn files_of_zkui_and_zk_shell_and_folders_are_imported() {
    let fixture = Fixture::start().await;
    let (console, client) = (&fixture.console, fixture.client().await);
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, content: &str| {
        let path = folder.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
    };

    write(
        "zkui.txt",
        "\u{feff}#App Config\n/shop/db=url=jdbc:h2:mem?a=b\r\n\n/shop/mail=text=one\\ntwo\n",
    );
    write("zk-shell.json", include_str!("zk-shell-1.3.4.json"));
    write("conf/..data/schema-1735689600", "<schema/>");
    let link = folder.path().join("conf/schema-1735689600");
    std::os::unix::fs::symlink("..data/schema-1735689600", link).unwrap();
    write("conf/lang/stopwords.txt", "a\nan");

    for (file, top, expected) in [
        (
            "zkui.txt",
            "/shop",
            ["/db/url=jdbc:h2:mem?a=b", "/mail/text=one\\ntwo"],
        ),
        (
            "zk-shell.json",
            "/backup",
            ["/db/binary=\\x00\\xff", "/db/url=jdbc:h2:mem"],
        ),
        (
            "conf",
            "/conf",
            ["/lang/stopwords.txt=a\\nan", "/schema-1735689600=<schema/>"],
        ),
    ] {
        let file = folder.path().join(file);
        expect(
            console,
            &format!(
                "import {} --reason test --confirm {}",
                text(&file),
                &top[1..]
            ),
            0,
            "Done",
        )
        .await;
        assert_eq!(values(&client, top).await, expected);
        expect(
            console,
            &format!("diff --file {} {top}", text(&file)),
            0,
            "0 different",
        )
        .await;
    }

    // zkui masks passwords for some users, and its files can delete znodes.
    write(
        "masked.txt",
        "/vault=user=app\n/vault=password=SOPA/PIPA BLACKLISTED VALUE\n",
    );
    write("deleting.txt", "/vault=user=app\n-/vault/user\n");
    let command = |file| {
        format!(
            "import {}/{file} --reason test --confirm vault",
            text(folder.path())
        )
    };
    expect(console, &command("masked.txt"), 4, "/vault/password").await;
    expect(console, &command("deleting.txt"), 2, "line 2").await;
    assert_eq!(walk(&client, "/vault").await.len(), 2);
}

#[tokio::test]
async fn export_of_files_records_how_certain_its_moment_is() {
    let directory = data_directory("fuzzy-3.9");
    let server = directory.path().join("server");
    let files = Console::open_files(&[&server]).await;
    let summary: FilesSummary = files
        .get_json(&format!("/clusters/{FILES_CLUSTER}/files"))
        .await;
    let mut ranges = summary.uncertain.iter();
    let fuzzy = ranges
        .find(|range| range.certainty == Certainty::Fuzzy)
        .unwrap();

    let fixture = Fixture::start().await;
    for (zxid, is_exact) in [
        (fuzzy.from.zxid, false),
        (Zxid(fuzzy.until.zxid.0 + 1), true),
    ] {
        let file = files
            .download(&format!(
                "/clusters/{FILES_CLUSTER}/export?path=/&zxid={zxid}&allow_incomplete=true"
            ))
            .await;
        let upload = fixture.console.upload(file).await;

        let review = fixture
            .console
            .review(&import(&upload, "/restored", json!({})))
            .await;
        assert_eq!(review.has_warning(WarningCode::UncertainMoment), !is_exact);
    }
}

/// Replaces the first ACL of a znode, and returns the request for the undo.
async fn set_acl(console: &Console, path: &str, acl: Vec<AclEntry>) -> Value {
    let action = Action::SetAcl(SetAcl {
        target: console.wait_for_target(path).await,
        acl_version: 0,
        acl,
    });
    console.perform(&action).await
}

#[tokio::test]
async fn one_import_restores_znodes_with_tightened_acls() {
    const READ_AND_ADMIN: u32 = 17;

    let fixture = Fixture::start().await;
    let (console, client) = (&fixture.console, fixture.client().await);
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;

    // The directory `narrow` is the twin: its old ACL allows less than its new one.
    let tree = exact_tree([
        ("", ExactZnode::new("good")),
        ("/deleted", ExactZnode::new("good")),
        ("/edited", ExactZnode::new("good")),
        ("/narrow", ExactZnode::new("good")),
    ]);
    trees.write("/app", &tree).await;
    set_acl(console, "/app/narrow", vec![anyone(READ_AND_ADMIN)]).await;
    let exported = trees.read("/app").await;
    let upload = console.upload(console.export("test", "/app").await).await;

    let open = Acls::anyone_all();
    client.set_acl("/app/narrow", &open, None).await.unwrap();
    client.delete("/app/deleted", None).await.unwrap();
    for path in ["/app/edited", "/app/narrow", "/app/surplus"] {
        put(&client, path, b"bad").await;
    }
    trees.wait_for_mirror(console).await;
    for path in ["/app/edited", "/app"] {
        set_acl(console, path, vec![anyone(READ_AND_ADMIN)]).await;
    }
    let damaged = trees.read("/app").await;

    let options = json!({"different": "replace", "surplus": "delete"});
    let review = console.review(&import(&upload, "/app", options)).await;
    assert!(review.promises_undo());
    let undo = console.run(&review).await;
    assert_continues(&trees.read("/app").await, &exported, "the import");

    trees.wait_for_mirror(console).await;
    console.perform(&undo).await;
    assert_continues(&trees.read("/app").await, &damaged, "its undo");
}

#[tokio::test]
async fn znode_that_was_saved_for_its_acl_returns_with_it() {
    let fixture = Fixture::start().await;
    let (console, client) = (&fixture.console, fixture.client().await);
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;

    let local = AclEntry {
        scheme: "ip".into(),
        id: "127.0.0.0/8".into(),
        permissions: ALL,
    };
    let acl = vec![local, digest_entry(OWNER, ALL)];
    let secret = ExactZnode::new("password").with_acl(&*acl);
    trees.write("/secret", &exact_tree([("", secret)])).await;

    let undo = set_acl(console, "/secret", acl[..1].to_vec()).await;
    let audit_id = undo["audit_id"].as_str().unwrap();
    let url = format!("/clusters/test/saved?audit_id={audit_id}");
    let upload = console.upload(console.download(&url).await).await;
    client.delete("/secret", None).await.unwrap();

    let review = console.review(&import(&upload, "/secret", json!({}))).await;
    assert!(review.has_warning(WarningCode::CreatedWithoutData));
    console.run(&review).await;

    let empty = exact_tree([("", ExactZnode::new("").with_acl(acl))]);
    assert_continues(&trees.read("/secret").await, &empty, "the import");
}
