//! The argument that names a lock or queue on the command line. If the user gives a name instead of
//! a path, the error suggests the paths that contain that name.

use zooscope_protocol::ZnodePath;
use zooscope_protocol::api::request::{LocksRequest, QueuesRequest};

use super::client::Client;
use super::{Failure, one_line};

const MAX_SUGGESTIONS: usize = 5;

#[derive(Debug, Clone)]
pub(crate) enum LockArgument {
    Path(ZnodePath),
    Name(String),
}

impl LockArgument {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        if !text.starts_with('/') {
            return Ok(Self::Name(text.to_owned()));
        }

        let path = ZnodePath::parse_typed(text).map_err(|error| error.to_string())?;
        Ok(Self::Path(path))
    }

    /// Returns the path of the lock. A bare name is an error even if only one lock matches it, so
    /// that a script never acts on a guess.
    pub(super) async fn resolve(&self, client: &Client) -> Result<&ZnodePath, Failure> {
        let name = match self {
            Self::Path(path) => return Ok(path),
            Self::Name(name) => name,
        };

        let request = LocksRequest {
            q: name.clone(),
            ..LocksRequest::default()
        };
        let locks = client.read(&request).await?.items;
        Err(suggest("lock", name, locks.iter().map(|it| &it.lock.path)))
    }

    /// Like [`Self::resolve`], for the path of a queue.
    pub(super) async fn resolve_queue(&self, client: &Client) -> Result<&ZnodePath, Failure> {
        let name = match self {
            Self::Path(path) => return Ok(path),
            Self::Name(name) => name,
        };

        let request = QueuesRequest {
            q: name.clone(),
            ..QueuesRequest::default()
        };
        let queues = client.read(&request).await?.items;
        Err(suggest(
            "queue",
            name,
            queues.iter().map(|it| &it.queue.path),
        ))
    }
}

/// Returns the error for a bare name. The console's search also matches holders, so its results are
/// filtered again by path.
fn suggest<'a>(noun: &str, name: &str, found: impl Iterator<Item = &'a ZnodePath>) -> Failure {
    let lowercase = name.to_lowercase();
    let paths: Vec<&str> = found
        .map(ZnodePath::as_str)
        .filter(|path| path.to_lowercase().contains(&lowercase))
        .take(MAX_SUGGESTIONS)
        .collect();

    let advice = match paths[..] {
        [] => format!("`zooscope {noun}s` lists the {noun}s"),
        _ => format!("did you mean {}?", paths.join(" or ")),
    };
    let message = format!("the path of a {noun} must start with '/'; {advice}");
    Failure::usage(one_line(&message))
}
