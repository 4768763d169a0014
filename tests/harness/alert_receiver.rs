//! A receiver of webhooks.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use parking_lot::Mutex;
use serde_json::Value;

use crate::eventually;

/// An HTTP server that keeps the headers and bodies of all requests.
#[derive(Debug, Clone, Default)]
pub struct AlertReceiver(pub Arc<Mutex<Vec<(HeaderMap, String)>>>);

impl AlertReceiver {
    pub async fn start(port: u16) -> Self {
        let receiver = Self::default();
        let listener = tokio::net::TcpListener::bind(("127.0.0.1", port))
            .await
            .unwrap();
        let router = Router::new()
            .fallback(record_request)
            .with_state(receiver.clone());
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

async fn record_request(
    State(receiver): State<AlertReceiver>,
    headers: HeaderMap,
    body: String,
) -> StatusCode {
    receiver.0.lock().push((headers, body));
    StatusCode::NO_CONTENT
}
