//! A receiver of webhooks.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use parking_lot::Mutex;
use serde_json::Value;

use crate::eventually;

/// An HTTP server that keeps the headers and bodies of all requests.
#[derive(Debug, Clone, Default)]
pub struct AlertReceiver(pub Arc<Mutex<Vec<(HeaderMap, String)>>>);

impl AlertReceiver {
    pub async fn start(port: u16) -> Self {
        Self::start_with(port, |_| StatusCode::NO_CONTENT).await
    }

    /// Starts a receiver that calls `answer` with the body of each request.
    pub async fn start_with<R: IntoResponse>(
        port: u16,
        answer: impl Fn(&str) -> R + Clone + Send + Sync + 'static,
    ) -> Self {
        let receiver = Self::default();
        let requests = receiver.0.clone();
        let listener = tokio::net::TcpListener::bind(("127.0.0.1", port))
            .await
            .unwrap();

        let router = Router::new().fallback(move |headers: HeaderMap, body: String| {
            let response = answer(&body).into_response();
            requests.lock().push((headers, body));
            std::future::ready(response)
        });
        tokio::spawn(async move { axum::serve(listener, router).await });
        receiver
    }

    pub fn messages(&self) -> Vec<Value> {
        self.0
            .lock()
            .iter()
            .map(|(_, body)| serde_json::from_str(body).unwrap())
            .collect()
    }

    pub async fn wait_for_messages(&self, count: usize, limit: Duration) -> Vec<Value> {
        eventually(&format!("{count} alerts arrive"), limit, async || {
            let messages = self.messages();
            if messages.len() >= count {
                Ok(messages)
            } else {
                Err(messages)
            }
        })
        .await
    }
}
