//! Browsers share cookies between the ports of a host.

use std::collections::BTreeMap;

use harness::Console;
use harness::console::NO_ZOOKEEPER;
use harness::user::{USERS, users_config};

#[tokio::test]
async fn consoles_on_one_host_keep_their_sign_ins() {
    let config = users_config(&USERS[..2]);
    let mut consoles = Vec::new();
    // Like a browser, the jar keeps one cookie for each name, whichever port has set it.
    let mut jar = BTreeMap::new();
    for _ in 0..2 {
        let console = Console::start_with_config(NO_ZOOKEEPER, &config).await;
        let cookie = console.sign_in("ann").await.cookie().to_owned();
        jar.insert(cookie.split_once('=').unwrap().0.to_owned(), cookie);
        consoles.push(console);
    }

    let cookies = jar.into_values().collect::<Vec<_>>().join("; ");
    for console in &consoles {
        assert_eq!(
            console.with_cookie(&cookies).get("/session").await.status,
            200,
            "{cookies}"
        );
    }

    consoles[0].restart().await;
    let ann = consoles[0].sign_in("ann").await;
    let (name, _) = ann.cookie().split_once('=').unwrap();
    assert!(
        cookies.contains(&format!("{name}=")),
        "the name changed with the restart: {name}"
    );
}
