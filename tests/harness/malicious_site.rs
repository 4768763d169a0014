//! A malicious web server: serves one page under every host name, and records all requests.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::response::Html;
use parking_lot::Mutex;

/// A running malicious web server. It ends with the Tokio runtime that started it.
#[derive(Debug, Clone)]
pub struct MaliciousSite {
    port: u16,
    page: String,
    requests: Arc<Mutex<Vec<String>>>,
}

impl MaliciousSite {
    pub async fn start(page: &str) -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
            .await
            .expect("a port");
        let port = listener.local_addr().expect("its address").port();
        let site = Self {
            port,
            page: page.to_owned(),
            requests: Arc::default(),
        };
        let router = Router::new().fallback(serve_page).with_state(site.clone());
        tokio::spawn(async move { axum::serve(listener, router).await });
        site
    }

    pub fn url(&self, host: &str) -> String {
        format!("http://{host}:{}/", self.port)
    }

    /// One line for each request, with its headers.
    pub fn received_requests(&self) -> Vec<String> {
        self.requests.lock().clone()
    }
}

async fn serve_page(State(site): State<MaliciousSite>, request: Request) -> Html<String> {
    let line = format!(
        "{} {} {:?}",
        request.method(),
        request.uri(),
        request.headers()
    );
    site.requests.lock().push(line);
    Html(site.page)
}
