//! Clusters that are tested, added, changed and removed while the console runs.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use harness::api::{Reply, confirmation};
use harness::console::{NO_ZOOKEEPER, run_command};
use harness::private::contend;
use harness::proxy::Proxy;
use harness::queue_fixture::{create_items, requeue_action};
use harness::stream::StreamClient;
use harness::tls_server::CertificateAuthority;
use harness::two_clusters::wait_until_all_live;
use harness::zookeeper::{self, ProtectedZooKeeper, options};
use harness::{Console, TIMEOUT};
use serde_json::{Value, json};
use zookeeper_client::{Acl, Acls, AuthId, CreateMode, Permission};
use zooscope_protocol::api::ClusterBody;
use zooscope_protocol::cluster::connection_test::{ConnectCause, ConnectionCheck, ConnectionTest};
use zooscope_protocol::{Action, ClusterStatus, Content, Outcome, RefusalCode, View};

use crate::zookeeper_auth::{MIRROR_PASSWORD, certificate_server, sasl_server};
use crate::zookeeper_errors::start_other_server;

const ALL: &str = "/cluster-settings";
const SAVED: &str = "/cluster-settings/test";
/// Another address without a server. A second cluster needs it, because two clusters may not share
/// [`NO_ZOOKEEPER`].
const OTHER_ADDRESS: &str = "127.0.0.1:2";
const TESTS: &str = "/connection-tests";

/// Returns the table that defines a cluster in the configuration file.
fn table(name: &str, address: &str) -> String {
    format!("[[cluster]]\nname = '{name}'\nzookeeper = '{address}'\n")
}

async fn start_console() -> Console {
    Console::start_configured(&table("file", OTHER_ADDRESS)).await
}

/// Returns the request body that tests or saves the cluster `test` through the API.
fn form(address: &str) -> Value {
    json!({"settings": {"name": "test", "address": address}})
}

fn with(mut form: Value, setting: &str, value: impl Into<Value>) -> Value {
    form["settings"][setting] = value.into();
    form
}

fn password_form(address: &str, scheme: &str, user: &str, password: &str) -> Value {
    let mut form = with(
        form(address),
        "login",
        json!({"scheme": scheme, "user": user}),
    );
    form["password"] = password.into();
    with(form, "allow_unencrypted_password", true)
}

#[track_caller]
fn assert_done(reply: &Reply) {
    assert_eq!(reply.status, 204, "{}", reply.text);
}

/// Asserts that a reply is a refusal with this code and text. The reply must not contain `canary`,
/// the word that marks the secrets of these tests.
#[track_caller]
fn assert_refused(reply: &Reply, code: RefusalCode, text: &str) {
    assert!(
        reply.text.contains(text) && !reply.text.contains("canary"),
        "{text}: {}",
        reply.text
    );
    assert_eq!(reply.error_response().code, code, "{}", reply.text);
}

async fn names(console: &Console) -> Vec<String> {
    let clusters: Vec<ClusterBody> = console.get_json("/clusters").await;
    clusters
        .into_iter()
        .map(|cluster| cluster.info.name)
        .collect()
}

async fn test(console: &Console, form: &Value) -> ConnectionTest {
    let reply = console.post(TESTS, form).await;
    assert!(
        reply.status == 200 && !reply.text.contains("canary"),
        "{}",
        reply.text
    );
    reply.json()
}

/// Runs a connection test, and returns the codes of its checks, separated by spaces.
async fn checks(console: &Console, form: &Value) -> String {
    let checks = test(console, form).await.checks;
    let codes: Vec<String> = checks
        .iter()
        .map(|check| check.detail.code().to_string())
        .collect();
    codes.join(" ")
}

async fn failure(console: &Console, form: &Value) -> ConnectCause {
    match test(console, form).await.checks[0].detail.fact() {
        Some(ConnectionCheck::ServersFail {
            cause,
            is_fatal: true,
            ..
        }) => *cause,
        other => panic!("{form}: {other:?}"),
    }
}

/// Counts the old recordings of the cluster `test`. When a name starts to refer to another tree,
/// the console renames the folder of its history to `test~…`.
fn recordings_set_aside(console: &Console) -> usize {
    let folders = fs::read_dir(console.data_dir().join("history"))
        .unwrap()
        .flatten();
    folders
        .filter(|folder| folder.file_name().to_string_lossy().starts_with("test~"))
        .count()
}

#[tokio::test]
async fn saved_cluster_survives_restart_and_guards_its_password() {
    let zookeeper = ProtectedZooKeeper::start().await;
    let mut console = start_console().await;
    let login = |password| password_form(&zookeeper.address, "digest", "shop", password);
    let right = login(ProtectedZooKeeper::PASSWORD);

    let no_consent = with(right.clone(), "allow_unencrypted_password", false);
    for url in [TESTS, ALL] {
        assert_refused(
            &console.post(url, &no_consent).await,
            RefusalCode::BadCluster,
            "unencrypted",
        );
    }

    for (form, expected) in [
        (right.clone(), "digest_confirmed tree_read clients_unknown"),
        (
            login("wrong"),
            "digest_unconfirmed tree_read private_znodes clients_unknown",
        ),
        (with(login("wrong"), "chroot", "/shop"), "chroot_unreadable"),
        (with(right.clone(), "chroot", "/none"), "chroot_missing"),
    ] {
        assert_eq!(
            checks(&console, &form).await,
            format!("servers_answer password_unencrypted {expected}")
        );
    }
    assert_eq!(names(&console).await, ["file"]);

    assert_done(&console.post(ALL, &right).await);
    assert_refused(
        &console.post(ALL, &right).await,
        RefusalCode::ClusterExists,
        "name",
    );

    // Of two forms that were opened together, only the first may be saved.
    let list: Value = console.get_json(ALL).await;
    let opened = format!(
        "{SAVED}?if_version={}",
        list["items"][1]["version"].as_str().unwrap()
    );
    assert_done(
        &console
            .put(&opened, &with(login(""), "read_only", true))
            .await,
    );
    let outdated = console.put(&opened, &login("")).await;
    assert_refused(&outdated, RefusalCode::Changed, "has changed since");

    console.restart().await;
    assert!(console.wait_until_live(TIMEOUT).await.info.read_only);
    console.wait_for_znode(ProtectedZooKeeper::ZNODE).await;

    // An empty password stands for the saved one, which must never be sent to another address.
    let elsewhere = with(login(""), "address", NO_ZOOKEEPER);
    for reply in [
        console.put(SAVED, &elsewhere).await,
        console.post(TESTS, &elsewhere).await,
    ] {
        assert_refused(&reply, RefusalCode::BadCluster, "enter the password");
    }

    let file = console.data_dir().join("clusters.json");
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let listed = console.get(ALL).await.text;
    assert_done(&console.delete(SAVED).await);
    assert_eq!(names(&console).await, ["file"]);

    let audit = console.get("/audit?kind=cluster").await.text;
    for verb in ["test", "add", "change", "remove"] {
        assert!(
            audit.contains(&format!("{verb} the cluster `test`")),
            "{audit}"
        );
    }
    assert!(!file.exists());
    for text in [listed, audit, console.log()] {
        assert!(!text.contains("canary"), "{text}");
    }
}

/// Without the ADMIN permission, ZooKeeper hides the password hashes in an ACL, so the console
/// cannot compare them with its own. A password is then confirmed only by reading a znode that
/// needs it, as `/private` does and `/public` does not.
#[tokio::test]
async fn hidden_hash_confirms_password_only_if_it_is_needed() {
    let server = zookeeper::start(options()).await;
    let client = zookeeper::client(&server.connect()).await;
    let console = start_console().await;

    let reader = Acl::new(
        Permission::READ,
        // The digest is the SHA-1 hash of `ann:right`.
        AuthId::new("digest", "ann:3ZZvdXw+qERIc7y+sk0imbcNJTU="),
    );
    let everybody = Acl::new(Permission::READ, AuthId::anyone());
    for (path, acl) in [
        ("/private", vec![reader.clone()]),
        ("/public", vec![reader, everybody]),
    ] {
        let mode = CreateMode::Persistent.with_acls(Acls::new(&acl));
        client.create(path, b"", &mode).await.unwrap();
    }

    for (password, expected) in [
        ("right", "digest_confirmed"),
        ("wrong", "digest_unconfirmed"),
    ] {
        let checks = checks(
            &console,
            &password_form(&server.connect(), "digest", "ann", password),
        )
        .await;
        assert!(checks.contains(expected), "{password}: {checks}");
    }
}

#[tokio::test]
async fn sasl_password_is_checked_by_the_server() {
    let folder = tempfile::tempdir().unwrap();
    let mut options = sasl_server(folder.path());
    options.java.push("-Dzookeeper.fips-mode=false".to_owned());
    let server = zookeeper::start(options).await;
    let console = start_console().await;
    let login = |password| password_form(&server.connect(), "sasl", "mirror", password);

    assert_eq!(
        failure(&console, &form(&server.connect())).await,
        ConnectCause::LoginRequired
    );
    assert_eq!(
        failure(&console, &login("wrong")).await,
        ConnectCause::LoginRefused
    );

    let one_is_down = with(
        login(MIRROR_PASSWORD),
        "address",
        format!("{NO_ZOOKEEPER},{}", server.connect()),
    );
    assert_eq!(
        checks(&console, &one_is_down).await,
        "servers_answer servers_fail sasl_accepted tree_read"
    );
}

#[tokio::test]
async fn certificates_are_pasted_and_never_read_from_files() {
    let authority = CertificateAuthority::generate();
    let (options, port) = certificate_server(&authority);
    let _server = zookeeper::start(options).await;
    let console = start_console().await;

    let files = authority.issue_certificate("console");
    let [ca, certificate, key, combined] = [
        authority.file(),
        files.certificate,
        files.key,
        files.combined,
    ]
    .map(|path| fs::read_to_string(path).unwrap());
    let plain = form(&format!("localhost:{port}"));
    let tls = |ca: &str, certificate: &str| {
        let mut form = with(
            plain.clone(),
            "tls",
            json!({"ca": ca, "certificate": certificate}),
        );
        form["key"] = key.clone().into();
        form
    };

    let path = tls(authority.file().to_str().unwrap(), &certificate);
    assert_refused(
        &console.post(ALL, &path).await,
        RefusalCode::BadCluster,
        "paste a certificate",
    );
    assert_refused(
        &console.post(ALL, &tls(&ca, &combined)).await,
        RefusalCode::BadCluster,
        "remove the private key",
    );

    let other_ca = fs::read_to_string(CertificateAuthority::generate().file()).unwrap();
    assert_eq!(
        failure(&console, &tls(&other_ca, &certificate)).await,
        ConnectCause::UntrustedCertificate
    );
    assert_eq!(
        checks(&console, &tls(&ca, &certificate)).await,
        "servers_answer encrypted tree_read"
    );

    assert_done(&console.post(ALL, &tls(&ca, &certificate)).await);
    console.wait_until_live(TIMEOUT).await;
    assert!(!console.get(ALL).await.text.contains("PRIVATE KEY"));
}

#[tokio::test]
async fn connection_test_cannot_explore_the_network() {
    let console = start_console().await;
    let web_server = start_other_server("HTTP/1.1 400 canary\r\n\r\n").await;
    assert_eq!(
        failure(&console, &form(&web_server)).await,
        ConnectCause::NotZookeeper
    );

    // All of these are link-local. The last one turns into such an address only in the resolver, as
    // a name in DNS would.
    for address in [
        "169.254.0.1",
        "[fe80::1]:2181",
        "[::ffff:169.254.0.1]",
        "169.254.1",
    ] {
        assert_eq!(
            failure(&console, &form(address)).await,
            ConnectCause::LinkLocal
        );
        assert_refused(
            &console.post(ALL, &form(address)).await,
            RefusalCode::BadCluster,
            "link-local",
        );
    }

    // These six attempts use up the limit of 15 a minute.
    for _ in 0..6 {
        assert_eq!(
            failure(&console, &form(NO_ZOOKEEPER)).await,
            ConnectCause::Refused
        );
    }
    for url in [TESTS, ALL] {
        assert_refused(
            &console.post(url, &form(NO_ZOOKEEPER)).await,
            RefusalCode::TooMany,
            "try again in a minute",
        );
    }
}

#[tokio::test]
async fn invalid_or_configured_cluster_is_refused() {
    let console = start_console().await;
    let valid = || form(NO_ZOOKEEPER);

    for (form, text) in [
        (form(""), "address: "),
        (form("ann:canary@host:1"), "address: "),
        (form("tcp+tls://host:1"), "turn on TLS"),
        (form(&[NO_ZOOKEEPER; 10].join(",")), "at most 9"),
        (with(valid(), "chroot", "app"), "chroot: "),
        (with(form("host:1/a"), "chroot", "/b"), "chroot: "),
        (with(valid(), "name", ".."), "name: "),
        (with(valid(), "name", "a/b"), "name: "),
        (
            password_form(NO_ZOOKEEPER, "digest", "a:b", "canary"),
            "user: ",
        ),
    ] {
        assert_refused(
            &console.post(ALL, &form).await,
            RefusalCode::BadCluster,
            text,
        );
    }

    // A proxy can be set only in the configuration file, not through the API.
    let proxied = with(valid(), "socks_proxy", "127.0.0.1:1080");
    for url in [TESTS, ALL] {
        let reply = console.post(url, &proxied).await;
        assert_refused(&reply, RefusalCode::BadBody, "socks_proxy");
    }

    let url = "/cluster-settings/file";
    let configured = with(valid(), "name", "file");
    assert_refused(
        &console.post(ALL, &configured).await,
        RefusalCode::ClusterExists,
        "name",
    );
    for reply in [
        console.put(url, &configured).await,
        console.delete(url).await,
    ] {
        assert_refused(&reply, RefusalCode::NotAllowed, "configuration");
    }

    // A cluster that cannot be saved does not start.
    fs::create_dir(console.data_dir().join("clusters.json")).unwrap();
    assert_eq!(console.post(ALL, &valid()).await.status, 500);
    assert_eq!(names(&console).await, ["file"]);
}

#[tokio::test]
async fn configuration_must_say_that_it_drops_saved_clusters() {
    let console = start_console().await;
    assert_done(&console.post(ALL, &form(NO_ZOOKEEPER)).await);
    let check = async || {
        let folder = console.data_dir();
        let file = folder.with_file_name("zooscope.toml");
        run_command(&[
            "check-config",
            "--config",
            file.to_str().unwrap(),
            "--data-dir",
            folder.to_str().unwrap(),
        ])
        .await
    };

    // Each of these configurations would drop the saved cluster without saying so. A reload keeps
    // the cluster, and `check-config` fails with advice.
    for (config, advice) in [
        ("mask = [{ path = '/a' }]\n".to_owned(), "edit_clusters"),
        (
            "policy = [{ path = '/a', deny = { viewer = ['view'] } }]\n".to_owned(),
            "edit_clusters",
        ),
        (table("test", "127.0.0.1:3"), "remove-cluster test"),
        (
            table("second", &format!("{NO_ZOOKEEPER}/app")),
            "remove-cluster test",
        ),
    ] {
        console.write_config(&config);
        console.add_rules(&table("file", OTHER_ADDRESS)).await;
        assert_eq!(names(&console).await, ["file", "test"], "{config}");

        let (code, output) = check().await;
        assert!(code == Some(2) && output.contains(advice), "{output}");
        assert!(console.log().contains(advice));
    }

    // These configurations are accepted. `is_on` says whether saved clusters are still used and can
    // be edited.
    for (config, is_on) in [
        ("mask = [{ path = '/a' }]\nedit_clusters = true", true),
        ("", true),
        ("mask = [{ path = '/a' }]\nedit_clusters = false", false),
    ] {
        console.write_config(&format!("{config}\n"));
        console.add_rules(&table("file", OTHER_ADDRESS)).await;
        assert_eq!(names(&console).await == ["file", "test"], is_on, "{config}");

        let (code, output) = check().await;
        assert_eq!(code, Some(0), "{output}");
        assert_eq!(output.contains("cluster `test` at"), is_on, "{output}");

        let form = form(NO_ZOOKEEPER);
        for reply in [
            console.post(TESTS, &form).await,
            console.put(SAVED, &form).await,
        ] {
            assert_eq!(reply.status < 300, is_on, "{config}: {}", reply.text);
        }
    }

    let freeze = json!({"on": true, "reason": "an incident"});
    assert_eq!(console.post("/freeze", &freeze).await.status, 200);
    assert_done(&console.delete(SAVED).await);
}

#[tokio::test]
async fn flag_hides_saved_clusters_for_one_run() {
    let mut console = start_console().await;
    let saved = password_form(NO_ZOOKEEPER, "digest", "ann", "canary");
    assert_done(&console.post(ALL, &saved).await);

    console.restart_with(&["flag=127.0.0.1:3"], &[]).await;
    assert_eq!(names(&console).await, ["flag"]);
    assert!(console.log().contains("saved clusters are hidden"));
    let without_password = password_form(NO_ZOOKEEPER, "digest", "ann", "");
    assert_refused(
        &console.put(SAVED, &without_password).await,
        RefusalCode::NotAllowed,
        "saved clusters are hidden",
    );
    assert_refused(
        &console.post(TESTS, &without_password).await,
        RefusalCode::BadCluster,
        "enter the password",
    );
    let second_name = with(form(NO_ZOOKEEPER), "name", "second");
    let reply = console.post(ALL, &second_name).await;
    assert!(
        reply.status != 200 && reply.text.contains("`test`"),
        "{}",
        reply.text
    );

    assert_done(
        &console
            .post(ALL, &with(form("127.0.0.1:4"), "name", "new"))
            .await,
    );
    assert_eq!(names(&console).await, ["flag", "new"]);
    console.restart_with(&[], &[]).await;
    assert_eq!(names(&console).await, ["file", "test", "new"]);

    let folder = console.data_dir();
    let remove = [
        "remove-cluster",
        "test",
        "--data-dir",
        folder.to_str().unwrap(),
    ];
    // The command is refused while a console uses the data folder.
    assert_eq!(run_command(&remove).await.0, Some(2));
    console.kill();
    assert_eq!(run_command(&remove).await.0, Some(0));
    assert!(
        !fs::read_to_string(folder.join("clusters.json"))
            .unwrap()
            .contains("canary")
    );

    console.restart().await;
    assert_eq!(names(&console).await, ["file", "new"]);
    assert!(
        console
            .get("/audit")
            .await
            .text
            .contains("remove the cluster `test`")
    );
}

#[tokio::test]
async fn hidden_protected_cluster_gets_no_second_name() {
    // This console gets its cluster from `--zookeeper`, so the saved cluster is hidden after the
    // restart.
    let mut console = Console::start("127.0.0.1:3").await;
    let protected =
        json!({"settings": {"name": "prod", "address": NO_ZOOKEEPER, "read_only": true}});
    assert_done(&console.post(ALL, &protected).await);

    console.restart().await;
    let second = with(form("localhost:1"), "name", "second");
    let reply = console.post(ALL, &second).await;
    assert_refused(
        &reply,
        RefusalCode::NotAllowed,
        "the protected cluster `prod` under another name",
    );
}

#[tokio::test]
async fn second_name_or_chroot_of_a_known_cluster_is_refused() {
    let server = zookeeper::start(options()).await;
    let client = zookeeper::client(&server.connect()).await;
    for path in ["/kafka/config/users/ann", "/shop"] {
        zookeeper::put(&client, path, b"").await;
    }

    // A server that runs on a copy of the files counts as another ensemble, although it has the
    // same znodes.
    let mut copy = zookeeper::start(options()).await;
    copy.kill9();
    fs::remove_dir_all(copy.directory().join("data")).unwrap();
    harness::run(
        harness::command("cp")
            .arg("-a")
            .arg(server.directory().join("data"))
            .arg(copy.directory()),
    );
    copy.restart().await.unwrap();

    let config = table("file", &format!("{}/kafka", server.connect()));
    let console = Console::start_configured(&config).await;
    wait_until_all_live(&console, TIMEOUT).await;
    let alias = Proxy::start(&server.connect()).await;

    for address in [server.connect(), alias.connect()] {
        for chroot in ["", "/kafka", "/kafka/config"] {
            let reply = console
                .post(ALL, &with(form(&address), "chroot", chroot))
                .await;
            assert_refused(&reply, RefusalCode::ClusterExists, "the cluster `file`");
        }
    }
    assert!(
        checks(&console, &form(&alias.connect()))
            .await
            .starts_with("known_cluster")
    );

    assert_done(
        &console
            .post(ALL, &with(form(&copy.connect()), "name", "copy"))
            .await,
    );
    let beside = with(form(&alias.connect()), "chroot", "/shop");
    assert_done(&console.post(ALL, &beside).await);
    let moved = with(beside, "chroot", "/kafka/config");
    assert_refused(
        &console.put(SAVED, &moved).await,
        RefusalCode::ClusterExists,
        "`file`",
    );

    // While the address does not answer, the console cannot tell which ensemble it leads to, and
    // saves the cluster. It notices the duplicate once the address works.
    alias.cut();
    assert_done(&console.put(SAVED, &moved).await);
    alias.heal();
    console.wait_for_log("a saved cluster is not used", 1).await;
    console
        .wait_for_json("/clusters", |all: &Vec<ClusterBody>| all.len() == 2)
        .await;

    let mut console = console;
    alias.cut();
    console.restart().await;
    assert_eq!(names(&console).await, ["file", "copy"]);
}

#[tokio::test]
async fn change_waits_for_actions_and_discards_plans() {
    let server = zookeeper::start(options()).await;
    create_items(
        &zookeeper::client(&server.connect()).await,
        "/queue",
        "item",
        2,
    )
    .await;
    let console = start_console().await;
    let writable = form(&server.connect());
    assert_done(&console.post(ALL, &writable).await);
    console.wait_until_live(TIMEOUT).await;

    let items = console.wait_for_items("/queue", 2).await;
    let running = console.wait_for_plan(&requeue_action(&items[0])).await;
    console.arm_failpoint("intent", 1);
    let (executed, ()) = tokio::join!(console.execute_plan(&running, "running"), async {
        console.wait_for_failpoint().await;
        assert_refused(
            &console.delete(SAVED).await,
            RefusalCode::Running,
            "is running",
        );
        console.disarm_failpoint();
    });
    assert_eq!(executed.unwrap().outcome, Outcome::Done);

    let action = requeue_action(&items[1]);
    let pending = console.wait_for_plan(&action).await;
    assert_done(&console.put(SAVED, &with(writable, "read_only", true)).await);
    console.wait_until_live(TIMEOUT).await;

    assert_eq!(
        console
            .execute_plan(&pending, "pending")
            .await
            .unwrap_err()
            .code,
        RefusalCode::UnknownPlan
    );
    assert_eq!(
        console.plan(&action).await.unwrap_err().code,
        RefusalCode::ReadOnly
    );
    assert_eq!(recordings_set_aside(&console), 0, "it is the same tree");
}

#[tokio::test]
async fn reload_applies_clusters_and_streams_follow() {
    let server = zookeeper::start(options()).await;
    zookeeper::put(
        &zookeeper::client(&server.connect()).await,
        "/app/inner",
        b"",
    )
    .await;
    let console = Console::start_configured(&table("test", &server.connect())).await;
    let session = console.wait_until_live(TIMEOUT).await.info.session;
    let mut stream = StreamClient::open(&console).await;
    let status = stream.load(View::Status).await;

    console.add_rules(&table("second", NO_ZOOKEEPER)).await;
    assert_eq!(names(&console).await, ["test", "second"]);
    assert_eq!(console.cluster_info().await.info.session, session);

    console.reload_config(&table("test", &format!("{}/app", server.connect())));
    let is_moved = |content: &Content| matches!(content, Content::Status(info) if info.connect.ends_with("/app") && info.status == ClusterStatus::Live);
    stream
        .wait_for(status, "the stream shows the new tree", is_moved)
        .await;

    console.wait_for_znode("/inner").await;
    assert_eq!(names(&console).await, ["test"]);
    assert_eq!(recordings_set_aside(&console), 1);

    // Only the session for the new tree may remain. The test's own client has been dropped.
    harness::eventually("the old session is closed", TIMEOUT, async || {
        let open = harness::transaction_log::open_sessions(server.directory());
        if open.len() == 1 { Ok(()) } else { Err(open) }
    })
    .await;
}

#[tokio::test]
async fn open_action_is_not_resolved_in_another_tree() {
    let server = zookeeper::start(options()).await;
    let proxy = Proxy::start(&server.connect()).await;
    let client = zookeeper::client(&server.connect()).await;
    zookeeper::put(&client, "/other", b"").await;
    zookeeper::put(&client, "/lock", b"").await;
    contend(&client, "/lock", &zookeeper::EPHEMERAL_SEQUENTIAL).await;

    let mut console = Console::start_configured(&table("test", &proxy.connect())).await;
    console.wait_until_live(TIMEOUT).await;
    let holder = console.wait_for_holder("/lock").await;
    let plan = console
        .wait_for_plan(&Action::Release((&holder).into()))
        .await;

    // The console dies between ZooKeeper's commit and the record of the outcome, which leaves the
    // action open. The cut proxy then keeps it from finding the outcome in the original tree.
    console.arm_failpoint("committed", 1);
    let body = confirmation(&plan.confirm.expected, "interrupted");
    tokio::spawn(console.execution_request(&plan.digest, &body).send());
    console.wait_for_failpoint().await;
    console.kill();
    console.disarm_failpoint();
    proxy.cut();
    console.restart().await;

    let is_given_up = |audit: &Value| audit.to_string().contains("outcome_unknowable");
    console.reload_config(&table("test", &format!("{}/other", server.connect())));
    console.wait_for_json("/audit", is_given_up).await;

    console.kill();
    console.restart().await;
    console.wait_until_live(TIMEOUT).await;
    assert!(is_given_up(&console.get_json("/audit").await));
    assert!(client.list_children("/other").await.unwrap().is_empty());
}
