//! The files of the site, which are embedded in the binary. Browsers cache them forever, because their names contain a hash of their
//! content. Only the page itself is requested each time.

use std::borrow::Cow;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri, header};
use axum::response::{Html, IntoResponse, Response};
use rust_embed::RustEmbed;

use crate::app::App;

/// The output of `make site`.
#[derive(RustEmbed)]
#[folder = "../target/site"]
#[allow_missing = true]
struct Site;

const PAGE: &str = "index.html";
const NO_SITE: &str = "<!doctype html><title>Zooscope</title><p>This build does not contain the site. Run <code>make site</code>, then build \
     the server again. The API works: <a href=\"/api/v1/clusters\">/api/v1/clusters</a>.";

/// Serves a file, or the page for all paths that its router handles.
pub(super) async fn asset(State(app): State<App>, uri: Uri, headers: HeaderMap) -> Response {
    let path = uri.path().trim_start_matches('/');
    let is_page = path.is_empty() || path == PAGE || path == "login" || path.starts_with("c/");
    if is_page {
        return ([(header::CACHE_CONTROL, "no-cache")], Html(page(&app.config.listen.base_path)))
            .into_response();
    }
    file(path, &headers).unwrap_or_else(|| (StatusCode::NOT_FOUND, "Page not found.").into_response())
}

/// The other files refer to each other by relative URLs.
fn page(base_path: &str) -> String {
    let Some(page) = Site::get(PAGE) else { return NO_SITE.to_owned() };
    String::from_utf8_lossy(&page.data).replace("%BASE_PATH%", base_path)
}

fn file(path: &str, headers: &HeaderMap) -> Option<Response> {
    if path.ends_with(".br") || path.ends_with(".gz") {
        return None;
    }
    let original = Site::get(path)?;
    let etag = format!("\"{}\"", hex::encode(&original.metadata.sha256_hash()[..16]));
    let cached = headers.get(header::IF_NONE_MATCH).is_some_and(|known| known == etag.as_str());
    let mut response = if cached {
        StatusCode::NOT_MODIFIED.into_response()
    } else {
        let accepted =
            headers.get(header::ACCEPT_ENCODING).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let (encoding, body) = encoded(path, accepted).unwrap_or((None, original.data));
        let mut response = shared(body).into_response();
        if let Ok(media_type) = HeaderValue::from_str(original.metadata.mimetype()) {
            response.headers_mut().insert(header::CONTENT_TYPE, media_type);
        }
        if let Some(encoding) = encoding {
            response.headers_mut().insert(header::CONTENT_ENCODING, HeaderValue::from_static(encoding));
        }
        response
    };
    let headers = response.headers_mut();
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("public, max-age=31536000, immutable"));
    headers.insert(header::VARY, HeaderValue::from_static("Accept-Encoding"));
    if let Ok(etag) = HeaderValue::from_str(&etag) {
        headers.insert(header::ETAG, etag);
    }
    Some(response)
}

/// Embedded files are sent without a copy. Debug builds read them from disk instead.
fn shared(data: Cow<'static, [u8]>) -> Bytes {
    match data {
        Cow::Borrowed(bytes) => Bytes::from_static(bytes),
        Cow::Owned(bytes) => bytes.into(),
    }
}

/// The best of the encodings that the browser accepts and the bundler made.
fn encoded(path: &str, accepted: &str) -> Option<(Option<&'static str>, Cow<'static, [u8]>)> {
    let accepts =
        |name: &str| accepted.split(',').any(|item| item.split(';').next().map(str::trim) == Some(name));
    let best = |name: &'static str, suffix: &str| {
        let file = Site::get(&format!("{path}{suffix}")).filter(|_| accepts(name))?;
        Some((Some(name), file.data))
    };
    best("br", ".br").or_else(|| best("gzip", ".gz"))
}
