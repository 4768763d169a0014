//! Links that sign in one viewer.

use harness::console::{NO_ZOOKEEPER, run_command};
use harness::stream::StreamClient;
use harness::user::{USERS, session_cookie, users_config};
use harness::{ApiClient, Console, HTTP, TIMEOUT, eventually};
use serde_json::{Value, json};
use zooscope_protocol::access::invitation::{InvitationLink, KEY_FRAGMENT};
use zooscope_protocol::{RefusalCode, Role};

async fn invite(admin: &ApiClient) -> InvitationLink {
    admin
        .post("/invitations", &json!({"guest": "eve", "minutes": 5}))
        .await
        .json()
}

fn key(link: &InvitationLink) -> &str {
    link.link.split_once(KEY_FRAGMENT).unwrap().1
}

async fn accept(console: &Console, link: &InvitationLink) -> Option<ApiClient> {
    let reply = console
        .post("/login/invitation", &json!({"key": key(link)}))
        .await;
    assert!([200, 401].contains(&reply.status), "{}", reply.text);
    session_cookie(&reply).map(|cookie| console.with_cookie(cookie))
}

#[tokio::test]
async fn invitation_works_once_and_can_be_revoked() {
    let mut console = Console::start_with_config(NO_ZOOKEEPER, &users_config(&USERS)).await;
    let bob = console.sign_in("bob").await;
    let revoke = async |admin: &ApiClient, link: &InvitationLink| {
        admin
            .delete(&format!("/invitations/{}", link.invitation.id))
            .await
            .status
    };

    let used = invite(&bob).await;
    let revoked = invite(&bob).await;
    let open = invite(&bob).await;
    let (first, second) = tokio::join!(accept(&console, &used), accept(&console, &used));
    assert!(first.is_some() != second.is_some());
    assert_eq!(revoke(&bob, &revoked).await, 204);

    console.restart().await;
    assert!(accept(&console, &used).await.is_none());
    assert!(accept(&console, &revoked).await.is_none());

    let guest = accept(&console, &open).await.unwrap();
    let session: Value = guest.get_json("/session").await;
    assert_eq!(session["name"], "eve (guest)");
    assert_eq!(session["role"], "viewer");

    let bob = console.sign_in("bob").await;
    let mut stream = StreamClient::open(&guest).await;
    let saved = std::fs::read_to_string(console.data_dir().join("invitations.json")).unwrap();
    let listed = bob.get("/invitations").await.text;
    assert_eq!(revoke(&bob, &open).await, 204);
    assert_eq!(guest.get("/session").await.status, 401);
    stream.wait_until_closed(TIMEOUT).await;

    let audit = bob.get("/audit").await.text;
    for entry in ["create the invitation ", "key:", "revoke the invitation "] {
        assert!(
            audit.contains(&format!("{entry}{}", open.invitation.id)),
            "{entry}: {audit}"
        );
    }
    for text in [audit, saved, listed, console.log()] {
        assert!(!text.contains(key(&open)), "{text}");
    }
}

#[tokio::test]
async fn invitation_ends_with_the_role_of_its_author() {
    let console = Console::start_with_config(NO_ZOOKEEPER, &users_config(&USERS)).await;
    let bob = console.sign_in("bob").await;
    // An invitation lasts at most a week, which is 10,080 minutes.
    for (guest, minutes) in [(" ", 5), ("a\nb", 5), ("eve", 0), ("eve", 10_081)] {
        let reply = bob
            .post("/invitations", &json!({"guest": guest, "minutes": minutes}))
            .await;
        assert_eq!(reply.status, 400, "{guest} {minutes}");
    }

    let open = invite(&bob).await;
    let guest = accept(&console, &invite(&bob).await).await.unwrap();
    // A reload without a change keeps the guest signed in. The next reload takes the admin role
    // from the author.
    console.add_rules("").await;
    assert_eq!(guest.get("/session").await.status, 200);

    console.reload_config(&users_config(&[("bob", Role::Operator, false)]));
    console.wait_for_log("configuration reloaded", 2).await;
    assert_eq!(guest.get("/session").await.status, 401);
    assert!(accept(&console, &open).await.is_none());
}

#[tokio::test]
async fn proxy_mode_has_no_invitations() {
    let folder = tempfile::tempdir().unwrap();
    let secret = "a secret of the proxy";
    let file = harness::write_private_file(folder.path(), "secret", secret);
    let config = format!(
        "trusted_proxies = ['127.0.0.1/32']\nallowed_hosts = ['zk.example']\n[auth]\nmode = 'proxy'\n\
         [auth.proxy]\nfrom = ['127.0.0.1/32']\nuser_header = 'x-user'\nsecret_header = 'x-secret'\nsecret_file = '{}'\n\
         roles = {{ admin = ['user:bob'] }}",
        file.display()
    );
    let console = Console::start_with_config(NO_ZOOKEEPER, &config).await;

    let bob = console.with_headers(&[
        ("x-user", "bob"),
        ("x-secret", secret),
        ("x-zooscope", "1"),
        ("sec-fetch-site", "same-origin"),
    ]);
    let request = bob
        .request("POST", "/invitations")
        .json(&json!({"guest": "eve", "minutes": 5}));
    assert_eq!(
        bob.send(request).await.error_response().code,
        RefusalCode::NotAllowed
    );
}

#[tokio::test]
async fn local_command_invites_in_key_mode() {
    let mut console = Console::start_with_config(NO_ZOOKEEPER, "auth.mode = 'key'").await;

    let folder = console.data_dir();
    let run = async |arguments: &[&str]| {
        run_command(
            &[
                &["invite", "--data-dir", folder.to_str().unwrap()],
                arguments,
            ]
            .concat(),
        )
        .await
    };
    let invite = async |guest: &str| {
        let (_, output) = run(&[guest]).await;
        output
            .lines()
            .find(|line| line.starts_with("http"))
            .expect(&output)
            .to_owned()
    };
    let open = async |link: &str| HTTP.get(link).send().await.unwrap().status();

    eventually("the console answers", TIMEOUT, async || {
        match run(&["--list"]).await {
            (Some(0), _) => Ok(()),
            failure => Err(failure),
        }
    })
    .await;

    let used = invite("eve").await;
    let revoked = invite("max").await;
    assert_eq!(open(&used).await, 303);
    assert_eq!(open(&used).await, 401);

    let (_, list) = run(&["--list"]).await;
    let (id, _) = list
        .lines()
        .find_map(|line| line.split_once("  open  "))
        .expect(&list);
    assert_eq!(run(&["--revoke", id]).await.0, Some(0));
    assert_eq!(open(&revoked).await, 401);

    console.stop().await;
    let (code, output) = run(&[]).await;
    assert!(code == Some(1) && output.contains("no console"), "{output}");
}
