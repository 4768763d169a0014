//! Users and tokens: their configuration, and signing in.

use serde_json::json;
use sha2::{Digest as _, Sha256};
use zooscope_protocol::{Role, Timestamp};

use crate::{ApiClient, Reply};

/// The test users, each with a name, a role, and whether the user is an approver.
pub const USERS: [(&str, Role, bool); 4] = [
    ("vic", Role::Viewer, false),
    ("ann", Role::Operator, false),
    ("bob", Role::Admin, false),
    ("eve", Role::Operator, true),
];
pub const PASSWORD: &str = "correct horse battery";
/// The Argon2id hash of [`PASSWORD`], with the parameters of `zooscope hash-password`.
pub const PASSWORD_HASH: &str = "$argon2id$v=19$m=19456,t=2,p=1$qHTFGNmNPBQcGBfsxKMohw$nowtnESX96FzAOLbPcQC9ZPCchVv+2VRNvkpY0WbMII";

/// The `[auth]` table with these users, all with [`PASSWORD`]. The last field makes a user an
/// approver.
pub fn users_config(users: &[(&str, Role, bool)]) -> String {
    let user = |(name, role, approver): &(&str, Role, bool)| {
        format!(
            "[[auth.user]]\nname = '{name}'\npassword = '{PASSWORD_HASH}'\nrole = '{role}'\napprover = {approver}\n"
        )
    };

    format!(
        "[auth]\nmode = 'static'\n{}",
        users.iter().map(user).collect::<String>()
    )
}

impl ApiClient {
    /// Signs in, and returns a client with the session cookie together with the reply.
    pub async fn try_sign_in(&self, user: &str, password: &str) -> Result<(Self, Reply), Reply> {
        let reply = self
            .post("/login", &json!({"user": user, "password": password}))
            .await;
        if reply.status != 200 {
            return Err(reply);
        }

        Ok((
            self.with_cookie(session_cookie(&reply).expect("a cookie")),
            reply,
        ))
    }

    pub async fn sign_in(&self, user: &str) -> Self {
        self.try_sign_in(user, PASSWORD)
            .await
            .expect("the user can sign in")
            .0
    }

    pub async fn sign_in_each<const N: usize>(&self, users: [&str; N]) -> [Self; N] {
        let mut clients = Vec::new();
        for user in users {
            clients.push(self.sign_in(user).await);
        }
        clients.try_into().expect("a client for each user")
    }
}

pub fn hex_sha256(text: &str) -> String {
    hex::encode(Sha256::digest(text))
}

/// The `[[auth.token]]` table of a viewer named `ci`.
pub fn token_config(token: &str) -> String {
    let expires = Timestamp(crate::clock::now().0 + 30 * 86_400_000);
    let hash = hex_sha256(token);
    format!(
        "[[auth.token]]\nname = 'ci'\nsha256 = '{hash}'\nrole = 'viewer'\nexpires = '{expires}'\n"
    )
}

/// The cookie that a response sets, as `NAME=VALUE`.
pub fn session_cookie(reply: &Reply) -> Option<&str> {
    reply
        .headers
        .get("set-cookie")?
        .to_str()
        .ok()?
        .split(';')
        .next()
}
