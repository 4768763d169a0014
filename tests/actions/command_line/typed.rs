//! Paths, addresses and times in the forms that people type.

use harness::console::run_command_with_env;
use harness::user::{USERS, users_config};
use harness::zookeeper::{self, EPHEMERAL, kazoo_contender, options};
use harness::{Fixture, clock, write_private_file};
use serde_json::Value;
use zooscope_protocol::Timestamp;

use super::expect;

fn date_in(days: i64) -> String {
    Timestamp(clock::now().0 + days * 86_400_000).to_string()[..10].to_owned()
}

async fn history_start(arguments: &[&str]) -> String {
    let command = [&["history", "/shop/lock/", "--json"], arguments].concat();
    let (code, output) = run_command_with_env(&command, &[("TZ", "Asia/Tokyo")]).await;
    assert_eq!(code, Some(0), "{arguments:?}: {output}");

    let json = output.lines().find(|line| line.starts_with('{')).unwrap();
    let timeline: Value = serde_json::from_str(json).unwrap();
    timeline["from"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn typed_forms_mean_the_same_as_clean_ones() {
    let mut fixture = Fixture::start_with(options(), "").await;
    let client = fixture.client().await;
    zookeeper::put(&client, "/shop/lock", b"").await;
    zookeeper::put(&client, "/shop/old/a", b"value").await;
    let holder = format!("/shop/lock/{}", kazoo_contender(0));
    let (stat, _) = client.create(&holder, b"ann", &EPHEMERAL).await.unwrap();

    let connect = fixture.zookeeper.connect();
    for address in [format!("{connect},/shop/"), format!("zk://{connect}/shop")] {
        expect(
            &format!("get /old/a/ --zookeeper {address}"),
            &[],
            0,
            "value",
        )
        .await;
    }

    let url = fixture.console.url("");
    let console = &[("ZOOSCOPE_URL", &*url)];
    expect("history /shop/lock/ --since -2D", console, 0, "ann").await;

    let day = date_in(-2);
    for (typed, expected) in [
        (format!("{day} 12:26:10,123"), "03:26:10.123Z"),
        (format!("{day} 03:26 +0100"), "02:26:00.000Z"),
    ] {
        let start = history_start(&["--url", &url, "--since", &typed]).await;
        assert_eq!(start, format!("{day}T{expected}"));
    }

    for (command, cause) in [
        ("backlog --since 01/02/2026", "write the year first"),
        ("contention --since 2999-01-01", "is after the end"),
        ("backlog --since 0x1a", "a zxid needs a data directory"),
        ("create /shop/ --sequential --yes", "needs a name"),
        ("rm /shop/ --recursive --yes", "ends with a slash"),
        ("copy /shop/ /new --move --yes", "ends with a slash"),
        ("copy /a /shop/ --delete-surplus -y", "ends with a slash"),
        ("import f /shop/ --delete-surplus -y", "ends with a slash"),
    ] {
        expect(command, console, 2, cause).await;
    }
    expect("rm /shop/old/a/ --yes", console, 0, "").await;
    assert!(client.list_children("/shop/old").await.unwrap().is_empty());

    fixture.zookeeper.kill9();
    let data = fixture.zookeeper.directory().join("data");
    let zxid = format!("{:#x}", stat.czxid);
    let start = history_start(&["--from", data.to_str().unwrap(), "--since", &zxid]).await;
    assert_eq!(start, Timestamp(stat.ctime).to_string());

    let log = format!("log --from {}", data.display());
    for (flags, code, text) in [
        ("--since 1h --until 2h", 2, "which is before --since"),
        ("--until 2D", 0, "before the first log"),
        ("--since 20270108", 0, "--since means zxid 0x1354c1c"),
    ] {
        expect(&format!("{log} {flags}"), &[], code, text).await;
    }
}

#[tokio::test]
async fn tilde_is_the_home_folder_in_each_source() {
    let home = tempfile::tempdir().unwrap();
    let expires = date_in(2);
    let config = format!(
        "listen = 'localhost:9180'\ndata_dir = '~/from-file'\n{}\
         [[auth.token]]\nname = 't'\nsha256 = '{}'\nrole = 'viewer'\nexpires = {expires}T12:00:00+01:00\n",
        users_config(&USERS),
        "a".repeat(64)
    );
    write_private_file(home.path(), "z.toml", &config);

    let home = home.path().to_str().unwrap();
    for (flag, variable, folder) in [
        ("", ("TZ", "UTC"), "from-file"),
        ("", ("ZOOSCOPE__DATA_DIR", "~/from-key"), "from-key"),
        (" --data-dir=~/from-flag", ("TZ", "UTC"), "from-flag"),
    ] {
        let command = format!("config --config=~/z.toml{flag}");
        let variables = [("HOME", home), variable];
        expect(&command, &variables, 0, &format!("{home}/{folder}")).await;
    }

    let variable = [("ZOOSCOPE__DATA_DIR", "$HOME/zs")];
    expect("config", &variable, 2, "cannot expand `$HOME`").await;
}
