//! The credentials of the mirror and of actions: passwords, SASL and certificates.

use std::path::Path;
use std::time::Duration;

use harness::console::{run_command, run_with_config};
use harness::lock_fixture::release_action;
use harness::queue_fixture::requeue_action;
use harness::service::unused_port;
use harness::tls_server::{CertificateAuthority, ServerCertificate, TlsServer};
use harness::user::users_config;
use harness::zookeeper::{self, Options, PERSISTENT, ProtectedZooKeeper, SESSION_TIMEOUT, options};
use harness::{Console, TIMEOUT, eventually, write_private_file};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpListener;
use zookeeper_client::{Acl, Acls, AuthId, Client, CreateMode, Error, Permission, SaslOptions};
use zooscope_protocol::action::WarningCode;
use zooscope_protocol::{ClusterStatus, Outcome, Role};

use crate::keystores::Stores;

pub(crate) const MIRROR_PASSWORD: &str = "mirror-canary-7af3";
const ACTOR_PASSWORD: &str = "actor-canary-91be";

/// Returns a cluster table in which the mirror authenticates as `mirror`, and actions as `actor`.
fn cluster_config(connect: &str, scheme: &str, mirror_password: &str, folder: &Path) -> String {
    let identity = |table: &str, user: &str, password: &str| {
        let file = write_private_file(folder, user, password);
        let file = file.display();
        format!(
            "[cluster.{table}]\nscheme = '{scheme}'\nuser = '{user}'\npassword_file = '{file}'\n"
        )
    };

    format!(
        "[[cluster]]\nname = 'test'\nzookeeper = '{connect}'\n{}{}",
        identity("auth", "mirror", mirror_password),
        identity("actor", "actor", ACTOR_PASSWORD)
    )
}

fn tls_config(authority: &CertificateAuthority) -> String {
    format!("[cluster.tls]\nca = '{}'\n", authority.file().display())
}

async fn connect_as(connect: &str, user: &str, password: &str) -> Client {
    let connector = Client::connector().with_session_timeout(SESSION_TIMEOUT);
    connector
        .with_auth("digest", format!("{user}:{password}").as_bytes())
        .connect(connect)
        .await
        .unwrap()
}

/// Returns the id under which a digest user appears in ACLs. The server computes it, for a znode
/// that only its creator may use.
async fn auth_id(connect: &str, user: &str, password: &str) -> AuthId {
    let client = connect_as(connect, user, password).await;
    let path = format!("/id-{user}");
    client
        .create(
            &path,
            b"",
            &CreateMode::Ephemeral.with_acls(Acls::creator_all()),
        )
        .await
        .unwrap();
    client.get_acl(&path).await.unwrap().0[0].auth_id().clone()
}

#[tokio::test]
async fn mirror_reads_and_actor_acts() {
    let server = zookeeper::start(options()).await;
    let connect = server.connect();
    let mirror_id = auth_id(&connect, "mirror", MIRROR_PASSWORD).await;
    let actor_id = auth_id(&connect, "actor", ACTOR_PASSWORD).await;
    let app = connect_as(&connect, "app", "app").await;

    // Only the application and the console's two users have access.
    let acl_with = |actor_permissions: Permission| {
        vec![
            Acl::new(Permission::ALL, AuthId::authed()),
            Acl::new(Permission::READ, mirror_id.clone()),
            Acl::new(actor_permissions, actor_id.clone()),
        ]
    };

    let directory =
        acl_with(Permission::READ | Permission::WRITE | Permission::CREATE | Permission::DELETE);
    let directory = CreateMode::Persistent.with_acls(Acls::new(&directory));

    // Without ADMIN, ZooKeeper does not return the whole ACL, and the item could not be moved.
    let member_acl = acl_with(Permission::READ | Permission::ADMIN);
    for path in ["/app", "/app/lock", "/app/queue"] {
        app.create(path, b"", &directory).await.unwrap();
    }

    let mut names = Vec::new();
    for number in 0..2 {
        let prefix =
            format!("/app/lock/_c_{number}7b3c2a1-0000-4000-8000-00000000000{number}-lock-");
        let mode = CreateMode::EphemeralSequential.with_acls(Acls::new(&member_acl));
        let (_, sequence) = app.create(&prefix, b"", &mode).await.unwrap();
        names.push(format!("{prefix}{sequence}"));
    }

    let item = CreateMode::PersistentSequential.with_acls(Acls::new(&member_acl));
    app.create("/app/queue/entry-100-", b"item", &item)
        .await
        .unwrap();

    let folder = tempfile::tempdir().unwrap();
    let console = Console::start_configured(&cluster_config(
        &connect,
        "digest",
        MIRROR_PASSWORD,
        folder.path(),
    ))
    .await;
    console.wait_until_live(TIMEOUT).await;

    let mirror = connect_as(&connect, "mirror", MIRROR_PASSWORD).await;
    assert!(mirror.delete(&names[0], None).await.is_err());
    assert!(mirror.set_data("/app/lock", b"", None).await.is_err());

    let holder = console.wait_for_holder("/app/lock").await;
    assert_eq!(holder.path.as_str(), names[0]);
    console.execute_action(&release_action(&holder)).await;

    let left = app.list_children("/app/lock").await.unwrap();
    assert_eq!(left.len(), 1, "{left:?}");
    let item = console.wait_for_items("/app/queue", 1).await.remove(0);
    console.execute_action(&requeue_action(&item)).await;

    let moved = app.list_children("/app/queue").await.unwrap();
    assert!(
        moved.len() == 1 && !item.path.as_str().ends_with(&moved[0]),
        "{moved:?}"
    );

    // Nobody else can write markers, because they decide outcomes.
    let anonymous = zookeeper::client(&connect).await;
    let markers = anonymous.list_children("/zooscope/ops").await.unwrap();
    assert!(markers.len() >= 2, "{markers:?}");

    let marker = format!("/zooscope/ops/{}", markers[0]);
    assert!(anonymous.set_data(&marker, b"void", None).await.is_err());
    assert!(
        mirror
            .create("/zooscope/ops/x", b"", &PERSISTENT)
            .await
            .is_err()
    );

    drop((mirror, anonymous));
    // A session that was not closed would expire a moment later.
    eventually(
        "the actor's session is closed",
        Duration::from_secs(5),
        async || {
            let open = harness::transaction_log::open_sessions(server.directory());
            // Only the sessions of the application and the mirror remain.
            if open.len() == 2 { Ok(()) } else { Err(open) }
        },
    )
    .await;

    assert_passwords_are_not_revealed(&console).await;
}

async fn assert_passwords_are_not_revealed(console: &Console) {
    let log = console.log();
    assert!(
        !log.contains(MIRROR_PASSWORD) && !log.contains(ACTOR_PASSWORD),
        "no secret is logged"
    );

    for url in [
        "/clusters",
        "/audit?limit=100",
        "/clusters/test/node?path=/app/lock",
    ] {
        let text = console.get(url).await.text;
        assert!(!text.contains("canary"), "{url}: {text}");
    }
}

#[tokio::test]
async fn denied_actor_does_not_fall_back_to_mirror() {
    let server = zookeeper::start(options()).await;
    let connect = server.connect();
    let mirror = auth_id(&connect, "mirror", MIRROR_PASSWORD).await;
    let app = connect_as(&connect, "app", "app").await;

    // The mirror's user has all permissions here, and the user of actions has none.
    let acl = [
        Acl::new(Permission::ALL, AuthId::authed()),
        Acl::new(Permission::ALL, mirror),
    ];
    create_lock(&app, &acl, &acl).await;

    let folder = tempfile::tempdir().unwrap();
    let console = Console::start_configured(&cluster_config(
        &connect,
        "digest",
        MIRROR_PASSWORD,
        folder.path(),
    ))
    .await;
    console.wait_until_live(TIMEOUT).await;

    let plan = console
        .plan(&release_action(&console.wait_for_holder("/lock").await))
        .await
        .unwrap();
    let executed = console.execute_plan(&plan, "denied").await.unwrap();
    assert_eq!(executed.outcome, Outcome::Refused, "{executed:?}");
    assert!(
        executed
            .refusal
            .unwrap()
            .to_string()
            .contains("needs READ permission on `/lock/")
    );
    assert_eq!(app.list_children("/lock").await.unwrap().len(), 1);
}

#[tokio::test]
async fn password_is_sent_only_to_verified_server() {
    let server = zookeeper::start(options()).await;
    let connect = server.connect();
    let authority = CertificateAuthority::generate();
    let other = CertificateAuthority::generate();
    let valid = ServerCertificate {
        name: "localhost",
        expired: false,
    };

    let folder = tempfile::tempdir().unwrap();
    let config = |connect: &str| {
        cluster_config(connect, "digest", MIRROR_PASSWORD, folder.path()) + &tls_config(&authority)
    };

    let tls_server = TlsServer::start(&authority, valid, &connect).await;
    let tls_address = format!("tcp+tls://localhost:{}", tls_server.port());
    let console = Console::start_configured(&config(&tls_address)).await;
    console.wait_until_live(TIMEOUT).await;

    let received = String::from_utf8_lossy(&tls_server.received_bytes()).into_owned();
    assert!(
        received.contains(MIRROR_PASSWORD),
        "the password was sent over TLS"
    );
    assert!(
        !received.contains(ACTOR_PASSWORD),
        "the actor has not connected"
    );

    // The console must refuse a certificate with the wrong name, an expired one, and one from an
    // unknown authority.
    let wrong_name = ServerCertificate {
        name: "127.0.0.1",
        ..valid
    };
    let expired = ServerCertificate {
        expired: true,
        ..valid
    };

    for (what, issuer, certificate) in [
        ("name", &authority, wrong_name),
        ("time", &authority, expired),
        ("authority", &other, valid),
    ] {
        let tls_server = TlsServer::start(issuer, certificate, &connect).await;
        let tls_address = format!("tcp+tls://localhost:{}", tls_server.port());
        let console = Console::start_configured(&config(&tls_address)).await;
        console
            .wait_for_log("the server's certificate is not trusted", 1)
            .await;
        assert_ne!(
            console.cluster_info().await.info.status,
            ClusterStatus::Live,
            "{what}"
        );
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(tls_server.received_bytes(), b"", "{what}: nothing was sent");
    }

    // A plaintext server receives a TLS handshake, but no password.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let tls_address = format!(
        "tcp+tls://localhost:{}",
        listener.local_addr().unwrap().port()
    );
    let console = Console::start_configured(&config(&tls_address)).await;

    for _ in 0..2 {
        let (mut stream, _) = tokio::time::timeout(Duration::from_secs(10), listener.accept())
            .await
            .unwrap()
            .unwrap();
        let mut captured = vec![0; 64 * 1024];
        let length = stream.read(&mut captured).await.unwrap();
        let output = String::from_utf8_lossy(&captured[..length]);
        assert_eq!(captured[0], 0x16, "a TLS handshake: {output}");

        assert!(
            !output.contains(MIRROR_PASSWORD)
                && !output.contains("mirror")
                && !output.contains("digest"),
            "{output}"
        );
    }

    assert_ne!(
        console.cluster_info().await.info.status,
        ClusterStatus::Live
    );
}

#[tokio::test]
async fn plaintext_password_to_remote_host_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let users = users_config(&[("bob", Role::Admin, false)]);
    let config = format!(
        "{users}{}",
        cluster_config("zk.example:2181", "digest", MIRROR_PASSWORD, folder.path())
    );

    for command in ["check-config", "serve"] {
        let (code, output) = run_with_config(command, &config).await;
        assert_eq!(code, Some(2), "{output}");
        assert!(
            output.contains("cluster.auth") && output.contains("tcp+tls://"),
            "{output}"
        );
        assert!(!output.contains("canary"), "{output}");
    }

    // Behind a proxy, `localhost` is not the console's own machine.
    let local = config.replace("zk.example", "localhost");
    let proxied = local.replace("zookeeper =", "socks_proxy = 'localhost'\nzookeeper =");
    for (config, expected) in [(local, 0), (proxied, 2)] {
        let (code, output) = run_with_config("check-config", &config).await;
        assert_eq!(code, Some(expected), "{output}");
        assert_eq!(
            output.contains("without encryption"),
            expected == 2,
            "{output}"
        );
    }
}

#[tokio::test]
async fn unencrypted_password_works_after_explicit_choice() {
    let zookeeper = ProtectedZooKeeper::start().await;
    let address = &zookeeper.address;
    let folder = tempfile::tempdir().unwrap();
    let file = write_private_file(folder.path(), "password", ProtectedZooKeeper::PASSWORD);
    let file = file.to_str().unwrap();

    let mut command = vec![
        "get",
        ProtectedZooKeeper::ZNODE,
        "--zookeeper",
        address,
        "--user",
        "shop",
        "--password-file",
        file,
    ];
    let (code, output) = run_command(&command).await;
    assert_eq!(code, Some(2), "{output}");
    assert!(output.contains("--allow-unencrypted-password"), "{output}");

    command.push("--allow-unencrypted-password");
    let (code, output) = run_command(&command).await;
    assert_eq!(code, Some(0), "{output}");
    assert!(
        output.contains(ProtectedZooKeeper::DATA) && output.contains("travels unencrypted"),
        "{output}"
    );

    let two_clusters = [&["check-config", "--zookeeper", "other=h:1"], &command[2..]].concat();
    let (code, output) = run_command(&two_clusters).await;
    assert!(
        code == Some(2) && output.contains("exactly one --zookeeper"),
        "{output}"
    );

    let console = Console::start_configured(&format!(
        "[[cluster]]\nname = 'test'\nzookeeper = '{address}'\nallow_unencrypted_password = true\n\
         auth = {{ scheme = 'digest', user = 'shop', password_file = '{file}' }}"
    ))
    .await;
    assert!(
        console
            .wait_until_live(TIMEOUT)
            .await
            .info
            .has_unencrypted_password
    );
    console.wait_for_znode(ProtectedZooKeeper::ZNODE).await;
    console.wait_for_log("travels unencrypted", 1).await;
    assert_passwords_are_not_revealed(&console).await;

    // ZooKeeper accepts any digest password, so only the console can point at a stray space.
    std::fs::write(file, format!("{} \r\n", ProtectedZooKeeper::PASSWORD)).unwrap();
    for command in [&command, &[&["check-config"], &command[2..]].concat()] {
        let (_, output) = run_command(command).await;
        assert!(output.contains("ends with a space"), "{output}");
        assert!(!output.contains(ProtectedZooKeeper::PASSWORD), "{output}");
    }
}

/// Returns the options of a server that requires SASL.
pub(crate) fn sasl_server(folder: &Path) -> Options {
    let jaas = folder.join("jaas.conf");
    let users = format!(
        "Server {{ org.apache.zookeeper.server.auth.DigestLoginModule required \
         user_mirror=\"{MIRROR_PASSWORD}\" user_actor=\"{ACTOR_PASSWORD}\" user_app=\"app\"; }};"
    );
    std::fs::write(&jaas, users).unwrap();

    let mut options = options();
    options.java.push(format!(
        "-Djava.security.auth.login.config={}",
        jaas.display()
    ));
    options.extra.extend(
        [
            "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
            "enforce.auth.enabled=true",
            "enforce.auth.schemes=sasl",
        ]
        .map(str::to_owned),
    );

    options
}

/// Returns the options of a server that requires a client certificate from this authority, and its
/// TLS port.
pub(crate) fn certificate_server(authority: &CertificateAuthority) -> (Options, u16) {
    let mut options = options();
    let port = unused_port();
    options.extra.push(format!("secureClientPort={port}"));
    options.extra.extend(authority.server_settings("localhost"));

    (options, port)
}

async fn create_lock(app: &Client, directory: &[Acl], contender: &[Acl]) {
    app.create(
        "/lock",
        b"",
        &CreateMode::Persistent.with_acls(Acls::new(directory)),
    )
    .await
    .unwrap();

    let prefix = "/lock/_c_07b3c2a1-0000-4000-8000-000000000000-lock-";
    app.create(
        prefix,
        b"",
        &CreateMode::EphemeralSequential.with_acls(Acls::new(contender)),
    )
    .await
    .unwrap();
}

/// Creates a lock that the mirror may read, and that only the actor may release.
async fn create_shared_lock(app: &Client, mirror_id: AuthId, actor_id: AuthId) {
    let all = Acl::new(Permission::ALL, AuthId::authed());
    let reads = Acl::new(Permission::READ, mirror_id);
    let releases = Permission::READ | Permission::WRITE | Permission::CREATE | Permission::DELETE;
    let directory = [
        all.clone(),
        reads.clone(),
        Acl::new(releases, actor_id.clone()),
    ];
    let contender = [all, reads, Acl::new(Permission::READ, actor_id)];
    create_lock(app, &directory, &contender).await;
}

async fn release_lock(console: &Console, app: &Client) {
    console.wait_until_live(TIMEOUT).await;
    console
        .execute_action(&release_action(&console.wait_for_holder("/lock").await))
        .await;
    assert_eq!(
        app.list_children("/lock").await.unwrap(),
        Vec::<String>::new()
    );
}

/// Checks which ACLs get a warning that they lock the console out. `with_both` is the expected
/// warning for an ACL that names both the mirror and the actor.
async fn check_lockouts(
    console: &Console,
    app: &Client,
    [mirror, actor, other]: [&str; 3],
    with_both: Option<WarningCode>,
) {
    zookeeper::put(app, "/access/config", b"").await;

    // The permissions 1 are READ, and 31 are all permissions.
    for (acl, expected) in [
        ([("world:anyone", 1), (actor, 31)], None),
        ([(mirror, 1), (actor, 31)], with_both),
        (
            [(other, 1), (actor, 31)],
            Some(WarningCode::ConsoleMayLoseAccess),
        ),
        (
            [(mirror, 1), (other, 31)],
            Some(WarningCode::ConsoleLosesAccess),
        ),
    ] {
        let warning = console.lockout_warning("/access", &acl).await;
        assert_eq!(warning, expected, "{acl:?}");
    }
}

async fn connection_error(console: &Console) -> String {
    eventually("an error is shown", TIMEOUT, async || {
        let info = console.cluster_info().await.info;
        info.error.as_ref().map(ToString::to_string).ok_or(info)
    })
    .await
}

#[tokio::test]
async fn sasl_authenticates_mirror_and_actor() {
    let folder = tempfile::tempdir().unwrap();
    let mut options = sasl_server(folder.path());
    options.java.push("-Dzookeeper.fips-mode=false".to_owned());
    let server = zookeeper::start(options).await;
    let connect = server.connect();
    let connector = Client::connector().with_session_timeout(SESSION_TIMEOUT);
    let app = connector
        .with_sasl(SaslOptions::digest_md5("app", "app"))
        .connect(&connect)
        .await
        .unwrap();
    create_shared_lock(
        &app,
        AuthId::new("sasl", "mirror"),
        AuthId::new("sasl", "actor"),
    )
    .await;

    let config = |password: &str| cluster_config(&connect, "sasl", password, folder.path());
    let console = Console::start_configured(&config(MIRROR_PASSWORD)).await;
    release_lock(&console, &app).await;
    check_lockouts(
        &console,
        &app,
        ["sasl:mirror", "sasl:actor", "sasl:app"],
        None,
    )
    .await;

    let marker = app.list_children("/zooscope/ops").await.unwrap().remove(0);
    let denied = app
        .set_data(&format!("/zooscope/ops/{marker}"), b"void", None)
        .await
        .unwrap_err();
    assert_eq!(denied, Error::NoAuth, "nobody else can write markers");

    let log = console.log();
    assert!(
        !log.contains(MIRROR_PASSWORD) && !log.contains(ACTOR_PASSWORD),
        "no secret is logged"
    );

    let console = Console::start_configured(&config("not the password")).await;
    let error = connection_error(&console).await;
    assert!(error.contains("credentials"), "{error}");
    assert!(!error.contains("fips-mode"), "{error}");
}

#[tokio::test]
async fn sasl_refused_in_fips_mode_names_the_setting() {
    let folder = tempfile::tempdir().unwrap();

    // The error code of the refusal depends on this setting.
    for is_enforced in [true, false] {
        let mut options = sasl_server(folder.path());
        options
            .extra
            .retain(|line| is_enforced || !line.starts_with("enforce.auth."));
        let server = zookeeper::start(options).await;

        let config = cluster_config(&server.connect(), "sasl", MIRROR_PASSWORD, folder.path());
        let console = Console::start_configured(&config).await;
        let error = connection_error(&console).await;
        assert!(error.contains("-Dzookeeper.fips-mode=false"), "{error}");
    }
}

#[tokio::test]
async fn certificate_authenticates_mirror_and_actor() {
    let authority = CertificateAuthority::generate();
    let (options, port) = certificate_server(&authority);
    let server = zookeeper::start(options).await;

    let secure = format!("[[cluster]]\nname = 'test'\nzookeeper = 'tcp+tls://localhost:{port}'\n");
    let ca = tls_config(&authority);

    // The mirror has PEM files. The actor's key is the second in a store of `keytool`.
    let files = authority.issue_certificate("mirror");
    let stores = Stores::new(&authority);
    for name in ["accountant", "actor"] {
        stores.export(name, "");
        stores.import_key(name, "keys.p12", "");
    }
    stores.import_authority("ca.p12", "");

    let config = format!(
        "{secure}[cluster.tls]\n{}certificate = '{}'\nkey = '{}'\n[cluster.actor]\n{}keystore_alias = 'actor'\n",
        stores.keys("ca", "ca.p12"),
        files.certificate.display(),
        files.key.display(),
        stores.keys("keystore", "keys.p12")
    );

    // Connect only now, because `keytool` blocks this thread, and the session would have expired
    // meanwhile.
    let connector = Client::connector().with_session_timeout(SESSION_TIMEOUT);
    let app = connector
        .with_auth("digest", b"app:app")
        .connect(&server.connect())
        .await
        .unwrap();
    create_shared_lock(
        &app,
        AuthId::new("x509", "CN=mirror"),
        AuthId::new("x509", "CN=actor"),
    )
    .await;

    let console = Console::start_configured(&config).await;
    release_lock(&console, &app).await;

    // The console does not know under which name the server sees the mirror's certificate.
    let grantees = ["x509:CN=mirror", "x509:CN=actor", "x509:CN=app"];
    check_lockouts(
        &console,
        &app,
        grantees,
        Some(WarningCode::ConsoleMayLoseAccess),
    )
    .await;

    let console = Console::start_configured(&format!("{secure}{ca}")).await;
    let error = connection_error(&console).await;
    assert!(error.contains("client certificate"), "{error}");
}
