//! The reads of the HTTP API, one file for each topic. The server, the frontend, the command line
//! and the OpenAPI document use these types.

mod applications;
mod audit;
mod clients;
mod cluster;
mod compare;
mod console;
mod files;
mod history;
mod locks;
mod operations;
mod problems;
mod queues;
mod sessions;
mod znodes;

use serde::Serialize;

pub use applications::*;
pub use audit::*;
pub use clients::*;
pub use cluster::*;
pub use compare::*;
pub use console::*;
pub use files::*;
pub use history::*;
pub use locks::*;
pub use operations::*;
pub use problems::*;
pub use queues::*;
pub use sessions::*;
pub use znodes::*;

/// A `GET` request. Its fields are its query parameters, unless [`Self::PATH`] has a placeholder
/// with their name.
pub trait Request: Serialize {
    /// The path below `/api/v1`, such as `/clusters/{cluster}/plans/{id}`.
    const PATH: &str;

    /// The JSON of a successful response, or [`Download`].
    type Answer;

    /// The path below `/api/v1` with the query. `cluster` is ignored if the request is about the
    /// whole console.
    fn url(&self, cluster: &str) -> String {
        url(Self::PATH, cluster, &query(self))
    }
}

/// The answer to a request for a file.
#[derive(Debug)]
pub enum Download {}

/// Encodes a request as a query string. The result is empty if the request has a list or a map,
/// which a query cannot express. The server's error then names the missing parameter.
pub(super) fn query(request: &(impl Serialize + ?Sized)) -> String {
    serde_urlencoded::to_string(request).unwrap_or_default()
}

pub(super) fn url(template: &str, cluster: &str, query: &str) -> String {
    let cluster: String = form_urlencoded::byte_serialize(cluster.as_bytes()).collect();
    let mut url = template.replace("{cluster}", &path_segment(&cluster));
    let mut separator = '?';

    for (name, value) in query.split('&').filter_map(|pair| pair.split_once('=')) {
        let placeholder = format!("{{{name}}}");
        if url.contains(&placeholder) {
            url = url.replace(&placeholder, &path_segment(value));
            continue;
        }

        // Slashes and colons are left unescaped, so that paths and times stay readable.
        let value = value.replace("%2F", "/").replace("%3A", ":");
        url += &format!("{separator}{name}={value}");
        separator = '&';
    }
    url
}

/// Converts a form-encoded value into a path segment. Form encoding writes a space as `+`, which in
/// a path would mean a plus sign.
fn path_segment(form_encoded: &str) -> String {
    form_encoded.replace('+', "%20")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Timestamp, ZnodePath};

    #[test]
    fn url_has_only_the_given_parameters() {
        let request = QueueHistoryRequest {
            path: ZnodePath::parse("/jobs/a&b=%2F c").unwrap(),
            from: Some(Timestamp(0)),
            to: None,
        };

        assert_eq!(
            request.url("eu/prod"),
            "/clusters/eu%2Fprod/history/queue?path=/jobs/a%26b%3D%252F+c&from=1970-01-01T00:00:00.000Z"
        );
    }

    #[test]
    fn id_goes_into_the_path() {
        let request = ChangeContentRequest {
            id: "a/b?".to_owned(),
            index: 7,
        };

        assert_eq!(
            request.url("prod"),
            "/clusters/prod/plans/a%2Fb%3F/change?index=7"
        );
    }
}
