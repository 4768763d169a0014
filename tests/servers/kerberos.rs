//! Kerberos logins with MIT's KDC.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use harness::console::{run_command_with_env, run_with_config};
use harness::jump_host::JumpHost;
use harness::kdc::{Kdc, REALM};
use harness::lock_fixture::release_action;
use harness::requirements::require_file;
use harness::service::unused_port;
use harness::zookeeper::{self, PrivateZooKeeper, SESSION_TIMEOUT};
use harness::{Console, TIMEOUT, write_private_file};
use tokio::net::TcpListener;
use zookeeper_client::{Acl, Acls, AuthId, Client, CreateMode, Permission};
use zooscope_cluster::zookeeper::{
    ConnectOptions, ConnectString, Credentials, KerberosLogin, ReplySizes, SessionHandle,
    TrafficCounter,
};

const MIRROR: &str = "mirror/console.example.test";
const ACTOR: &str = "actor";

fn connect_string(server: &PrivateZooKeeper) -> String {
    format!("localhost:{}", server.port())
}

fn cluster_table(connect: &str) -> String {
    format!("[[cluster]]\nname = 'test'\nzookeeper = '{connect}'\n")
}

fn identity_table(table: &str, name: &str, keytab: &Path) -> String {
    let keytab = keytab.display();
    format!(
        "[cluster.{table}]\nscheme = 'kerberos'\nprincipal = '{name}@{REALM}'\nkeytab = '{keytab}'\n"
    )
}

/// Holds a lock that only the mirror may read, and only the actor may release.
async fn hold_private_lock(server: &PrivateZooKeeper, path: &str) -> Client {
    let connector = Client::connector()
        .with_session_timeout(SESSION_TIMEOUT)
        .with_auth("digest", b"app:app");
    let app = connector.connect(&server.connect()).await.unwrap();
    let principal = |name: &str| AuthId::new("sasl", &format!("{name}@{REALM}"));
    let acl = [
        Acl::new(Permission::ALL, AuthId::authed()),
        Acl::new(Permission::READ, principal(MIRROR)),
        Acl::new(
            Permission::READ | Permission::WRITE | Permission::DELETE,
            principal(ACTOR),
        ),
    ];

    app.create(
        path,
        b"",
        &CreateMode::Persistent.with_acls(Acls::new(&acl)),
    )
    .await
    .unwrap();

    let prefix = format!("{path}/_c_07b3c2a1-0000-4000-8000-000000000000-lock-");
    app.create(
        &prefix,
        b"holder",
        &CreateMode::EphemeralSequential.with_acls(Acls::new(&acl)),
    )
    .await
    .unwrap();
    app
}

async fn assert_releases(console: &Console, server: &PrivateZooKeeper, path: &str) {
    let app = hold_private_lock(server, path).await;
    let holder = console.wait_for_holder(path).await;
    assert_eq!(
        console.node(holder.path.as_str()).await.unwrap().data.0,
        b"holder"
    );

    console.wait_until_live(TIMEOUT).await;
    console.execute_action(&release_action(&holder)).await;
    assert_eq!(app.list_children(path).await.unwrap(), [""; 0]);
}

/// Tries to open a session, and returns the message of the error if that fails.
async fn log_in(
    connect: &str,
    name: &str,
    keytab: &Path,
    kdcs: &[String],
    service: Option<&str>,
) -> Result<(), String> {
    let login = KerberosLogin::new(
        &format!("{name}@{REALM}"),
        keytab.to_owned(),
        Some(kdcs.to_vec()),
        service,
    );
    let options = ConnectOptions {
        connect: ConnectString::parse(connect).unwrap(),
        tls: None,
        credentials: Some(Credentials::Kerberos(login.unwrap())),
        max_reply_bytes: ConnectOptions::DEFAULT_MAX_REPLY_BYTES,
        reply_sizes: ReplySizes::default(),
        traffic: TrafficCounter::default(),
    };

    SessionHandle::open(&options, TIMEOUT)
        .await
        .map(drop)
        .map_err(|error| error.to_string())
}

#[track_caller]
fn assert_fails(result: Result<(), String>, cause: &str) {
    let error = result.expect_err(cause);
    assert!(error.contains(cause), "{error}");
}

#[tokio::test]
async fn lock_is_released_before_and_after_key_rotation() {
    let kdc = Kdc::start().await;
    let mut server = zookeeper::start(kdc.zookeeper_options()).await;

    // Only the jump host knows the name of the KDC. The other tests connect directly.
    let jump_host = JumpHost::start("127.0.0.1 localhost kdc.invalid").await;
    let kdc_address = kdc.address().replace("127.0.0.1", "kdc.invalid");
    let kdcs = format!("kdc = ['{kdc_address}']\n");

    let keytabs = [MIRROR, ACTOR].map(|name| (name, kdc.add_principal(name)));
    let config = [
        cluster_table(&connect_string(&server)) + &jump_host.setting() + "\n",
        identity_table("auth", MIRROR, &keytabs[0].1) + &kdcs,
        identity_table("actor", ACTOR, &keytabs[1].1) + &kdcs,
    ];
    let console = Console::start_configured(&config.concat()).await;
    assert_releases(&console, &server, "/first").await;

    // Give the mirror's user, the user of actions and the server new keys. This tests three things:
    //
    // - `ktremove` deletes the old keys from the mirror's keytab. That leaves holes in the file,
    //   which the console must skip.
    // - The keytab for actions keeps its old keys, so the console must pick the new ones.
    // - The server drops its old key and restarts, so the console needs new tickets for it.
    for (name, _) in &keytabs {
        kdc.export(name, "");
    }

    kdc.admin(&format!(
        "ktremove -k {} {MIRROR} old",
        keytabs[0].1.display()
    ));

    let server_keytab = kdc.export("zookeeper/localhost", "");
    kdc.admin(&format!(
        "ktremove -k {} zookeeper/localhost old",
        server_keytab.display()
    ));
    server.restart().await.unwrap();
    assert_releases(&console, &server, "/second").await;
}

#[tokio::test]
async fn each_aes_cipher_logs_in() {
    let kdc = Kdc::start().await;
    let mut options = kdc.zookeeper_options();
    options
        .java
        .push("-Dsun.security.krb5.acceptor.subkey=true".to_owned());

    let ciphers = ["aes128-cts", "aes256-cts", "aes128-sha2", "aes256-sha2"];
    let all_ciphers = format!(
        "-e {}",
        ciphers.map(|cipher| format!("{cipher}:normal")).join(",")
    );
    kdc.export("zookeeper/localhost", &all_ciphers);
    kdc.admin(&format!("cpw -randkey {all_ciphers} krbtgt/{REALM}"));

    let server = zookeeper::start(options).await;

    for cipher in ciphers {
        kdc.admin(&format!("addprinc -randkey +requires_preauth {cipher}"));
        let keytab = kdc.export(cipher, &format!("-e {cipher}:normal"));
        kdc.admin(&format!(
            "setstr zookeeper/localhost session_enctypes {cipher}"
        ));

        let result = log_in(
            &connect_string(&server),
            cipher,
            &keytab,
            &[kdc.address()],
            None,
        )
        .await;
        assert_eq!(result, Ok(()), "{cipher}");
    }
}

#[tokio::test]
async fn failed_login_names_its_cause() {
    let kdc = Kdc::start().await;
    let (server, open_server) = tokio::join!(
        zookeeper::start(kdc.zookeeper_options()),
        zookeeper::start(zookeeper::options())
    );
    let connect = connect_string(&server);
    let kdcs = [kdc.address()];
    let keytab = kdc.add_principal(MIRROR);
    let with_kdcs = async |kdcs: &[String]| log_in(&connect, MIRROR, &keytab, kdcs, None).await;

    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let broken = [
        silent.local_addr().unwrap().to_string(),
        format!("127.0.0.1:{}", unused_port()),
    ];
    assert_eq!(
        with_kdcs(&[&broken[..], &kdcs].concat()).await,
        Ok(()),
        "the last KDC answers"
    );
    assert_fails(
        with_kdcs(&broken[..1]).await,
        &format!("no KDC answers ({}: timed out)", broken[0]),
    );
    assert_fails(with_kdcs(&broken[1..]).await, "connection was refused");

    let by_address = log_in(&server.connect(), MIRROR, &keytab, &kdcs, None).await;
    assert_fails(
        by_address,
        &format!("does not know the service `zookeeper/127.0.0.1@{REALM}`"),
    );
    assert_eq!(
        log_in(
            &server.connect(),
            MIRROR,
            &keytab,
            &kdcs,
            Some("zookeeper/localhost")
        )
        .await,
        Ok(())
    );

    kdc.add_principal("other/localhost");
    assert_fails(
        log_in(&connect, MIRROR, &keytab, &kdcs, Some("other/{host}")).await,
        "refused the ticket",
    );

    let without_kerberos =
        log_in(&connect_string(&open_server), MIRROR, &keytab, &kdcs, None).await;
    assert_fails(without_kerberos, "does not accept Kerberos");

    for (change, cause) in [
        ("cpw -randkey", "wrong or outdated key"),
        ("modprinc -requires_preauth", "wrong or outdated key"),
        ("modprinc -allow_tix", "expired or locked"),
        ("delprinc", "does not know the principal"),
    ] {
        kdc.admin(&format!("{change} {MIRROR}"));
        assert_fails(with_kdcs(&kdcs).await, cause);
    }
}

#[tokio::test]
async fn clock_skew_is_named() {
    let library = format!(
        "/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1",
        std::env::consts::ARCH
    );
    require_file(library.as_ref());

    let kdc = Kdc::start().await;
    // The login fails before anything is sent to the server.
    let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let identity = identity_table("auth", MIRROR, &kdc.add_principal(MIRROR));
    let cluster = cluster_table(&server.local_addr().unwrap().to_string());
    let mut console =
        Console::start_configured(&format!("{cluster}{identity}kdc = ['{}']", kdc.address())).await;

    let variables = [
        ("LD_PRELOAD", library.as_str()),
        ("FAKETIME", "+1h"),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
    ];
    console.restart_with_env(&variables).await;
    console
        .wait_for_log("the clocks of this machine and the KDC differ", 1)
        .await;
}

#[tokio::test]
async fn check_config_explains_mistakes() {
    let kdc = Kdc::start().await;
    let keytab = kdc.add_principal(MIRROR);
    let folder = tempfile::tempdir().unwrap();

    // Unlike a password, a ticket may go to another machine without TLS.
    let valid = cluster_table("zk.example.test") + &identity_table("auth", MIRROR, &keytab);

    let file = write_private_file(folder.path(), "zooscope.toml", &valid);
    let check = async |krb5_config: &Path| {
        let arguments = ["check-config", "--config", file.to_str().unwrap()];
        run_command_with_env(
            &arguments,
            &[("KRB5_CONFIG", krb5_config.to_str().unwrap())],
        )
        .await
    };

    let (code, output) = check(&kdc.config_file()).await;
    assert_eq!(code, Some(0), "{output}");
    let (code, output) = check(&folder.path().join("missing")).await;
    assert!(
        code == Some(2) && output.contains("cluster.auth.kdc") && output.contains(REALM),
        "{output}"
    );

    let shared = folder.path().join("shared.keytab");
    std::fs::copy(&keytab, &shared).unwrap();
    std::fs::set_permissions(&shared, std::fs::Permissions::from_mode(0o644)).unwrap();

    let with_keytab =
        |other: &Path| valid.replace(keytab.to_str().unwrap(), other.to_str().unwrap());
    for (config, key, cause) in [
        (
            valid.replace(&format!("@{REALM}"), ""),
            "cluster.auth.principal",
            "NAME@REALM",
        ),
        (
            valid.replace(&format!("{MIRROR}@"), "mirror@"),
            "cluster.auth.keytab",
            "but for `mirror/console",
        ),
        (with_keytab(&file), "cluster.auth.keytab", "is not a keytab"),
        (
            with_keytab(&shared),
            "cluster.auth.keytab",
            "can be read by others",
        ),
        (
            format!("{valid}kdc = ['kdc:none']"),
            "cluster.auth.kdc",
            "not the address of a KDC",
        ),
        (
            format!("{valid}service = 'zookeeper/zk@OTHER.TEST'"),
            "cluster.auth.service",
            "of the realm",
        ),
        (
            format!("{valid}user = 'mirror'"),
            "cluster.auth",
            "no `user`",
        ),
        (
            valid.replace("'kerberos'", "'sasl'"),
            "cluster.auth",
            "need scheme = \"kerberos\"",
        ),
    ] {
        let (code, output) = run_with_config("check-config", &config).await;
        assert!(
            code == Some(2) && output.contains(key) && output.contains(cause),
            "{cause}: {output}"
        );
    }
}
