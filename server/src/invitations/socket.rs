//! The local socket in the data folder through which `zooscope invite` reaches a console. It is
//! needed in the mode `key`, which has no administrators. Only the console's own user and root get
//! an answer. Each side sends one line of JSON.

use std::io;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader,
};
use tokio::time::timeout;
use zooscope_host::local_socket::{Listener, connect};
use zooscope_protocol::access::invitation::{Invitation, InvitationLink, NewInvitation};
use zooscope_protocol::{Refusal, Role};

use crate::access::Principal;
use crate::app::App;

const FILE: &str = "invite.sock";
const MAX_MESSAGE_BYTES: u64 = 256 * 1024;
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(30);
const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(100);

#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    Create(NewInvitation),
    List,
    Revoke { id: String },
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Answer {
    Created(InvitationLink),
    Listed(Vec<Invitation>),
    Revoked,
    Refused(Refusal),
}

/// Sends a request to the console that runs on this data folder, and returns its answer.
pub async fn ask(data_dir: &Path, request: &Request) -> io::Result<Answer> {
    let mut stream = connect(&data_dir.join(FILE)).await?;
    send(&mut stream, request).await?;
    receive(&mut stream).await
}

/// Answers requests until the console stops. The caller must have locked the data folder. `url` is
/// the console's address as it appears in links.
pub fn listen(app: App, url: String) -> io::Result<()> {
    let mut listener = Listener::bind(&app.config.data_dir.join(FILE))?;

    app.tasks.clone().spawn_lasting("invitations", async move {
        while let Some(served) = app
            .stop
            .run_until_cancelled(serve_next(&app, &mut listener, &url))
            .await
        {
            if let Err(error) = served {
                tracing::warn!(%error, "cannot answer `zooscope invite`");
                tokio::time::sleep(PAUSE_AFTER_ERROR).await;
            }
        }
    });
    Ok(())
}

async fn serve_next(app: &App, listener: &mut Listener, url: &str) -> io::Result<()> {
    let mut stream = listener.accept().await?;

    let author = Principal::loopback(Ipv4Addr::LOCALHOST.into(), Role::Admin);
    let answer = match receive(&mut stream).await? {
        Request::Create(request) => super::create(app, &author, &request, url)
            .await
            .map(Answer::Created),
        Request::List => Ok(Answer::Listed(app.authenticator.keys.invitations())),
        Request::Revoke { id } => super::revoke(app, &author, &id)
            .await
            .map(|()| Answer::Revoked),
    };
    send(&mut stream, &answer.unwrap_or_else(Answer::Refused)).await
}

async fn send(stream: &mut (impl AsyncWrite + Unpin), message: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    stream.write_all(&line).await
}

async fn receive<T: DeserializeOwned>(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<T> {
    let mut reader = BufReader::new(stream.take(MAX_MESSAGE_BYTES));
    let mut line = Vec::new();

    timeout(RECEIVE_TIMEOUT, reader.read_until(b'\n', &mut line)).await??;
    Ok(serde_json::from_slice(&line)?)
}
