//! The files of the frontend, which are embedded in the binary. Browsers cache them forever,
//! because their names contain a hash of their content. Only the page itself is requested each
//! time.

use std::borrow::Cow;
use std::io::{self, Cursor, Read};

use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{AppendHeaders, Html, IntoResponse, Response};
use flate2::bufread::GzDecoder;
use futures::stream;

use crate::app::App;
use crate::build_info::frontend_file;

const PAGE: &str = "index.html";
const NO_FRONTEND: &str = "<!doctype html><title>Zooscope</title><p>This debug build has no frontend yet. Run <code>cargo bundle</code>, then reload \
     this page. The API works: <a href=\"/api/v1/clusters\">/api/v1/clusters</a>.";

/// Serves a file of the frontend, or `index.html` for the paths of the frontend's router.
pub(super) async fn asset(State(app): State<App>, uri: Uri, headers: HeaderMap) -> Response {
    let path = uri.path().trim_start_matches('/');
    let is_page = path.is_empty() || path == PAGE || path == "login" || path.starts_with("c/");
    if is_page {
        return (
            [(header::CACHE_CONTROL, "no-cache")],
            Html(page(&app.config.listen.base_path)),
        )
            .into_response();
    }
    file(path, &headers)
        .unwrap_or_else(|| (StatusCode::NOT_FOUND, "Page not found.").into_response())
}

/// Returns `index.html` with the base path filled in. No other file needs the base path, because
/// they refer to each other by relative URLs.
fn page(base_path: &str) -> String {
    let Some(page) = frontend_file(PAGE) else {
        return NO_FRONTEND.to_owned();
    };
    String::from_utf8_lossy(&page.data).replace("%BASE_PATH%", base_path)
}

fn file(path: &str, headers: &HeaderMap) -> Option<Response> {
    if path.ends_with(".br") || path.ends_with(".gz") {
        return None;
    }

    // The bundler keeps only the compressed copies of the WebAssembly. `is_packed` therefore means
    // that the file is WebAssembly, and that `stored` is gzipped.
    let (stored, is_packed) = match frontend_file(path) {
        Some(plain) => (plain, false),
        None => (frontend_file(&format!("{path}.gz"))?, true),
    };

    let etag = format!("\"{}\"", hex::encode(&stored.metadata.sha256_hash()[..16]));
    let cache_headers = [
        (header::CACHE_CONTROL, "public, max-age=31536000, immutable"),
        (header::VARY, "Accept-Encoding"),
        (header::ETAG, &etag),
    ];
    if headers
        .get(header::IF_NONE_MATCH)
        .is_some_and(|cached| cached == etag.as_str())
    {
        return Some((StatusCode::NOT_MODIFIED, cache_headers).into_response());
    }

    let accepted = headers
        .get(header::ACCEPT_ENCODING)
        .and_then(|value| value.to_str().ok());
    let (encoding, body) = compressed(path, accepted.unwrap_or_default()).unzip();
    let encoding = AppendHeaders(encoding.map(|name| (header::CONTENT_ENCODING, name)));

    let body = match body {
        Some(compressed) => Body::from(compressed),
        None if is_packed => unpack(stored.data),
        None => Body::from(stored.data),
    };
    let media_type = match is_packed {
        true => "application/wasm",
        false => stored.metadata.mimetype(),
    };

    let content_type = [(header::CONTENT_TYPE, media_type)];
    Some((cache_headers, content_type, encoding, body).into_response())
}

/// Decompresses a gzipped file chunk by chunk while it is sent, so that a slow client ties up
/// little memory.
fn unpack(gzip: Cow<'static, [u8]>) -> Body {
    const CHUNK_BYTES: usize = 64 * 1024;

    let decoder = GzDecoder::new(Cursor::new(gzip));
    Body::from_stream(stream::try_unfold(decoder, |mut decoder| async move {
        let mut chunk = vec![0; CHUNK_BYTES];
        let length = decoder.read(&mut chunk)?;
        chunk.truncate(length);
        io::Result::Ok((length > 0).then_some((chunk, decoder)))
    }))
}

/// Returns a precompressed copy of a file and the name of its encoding, if the browser accepts one.
/// Brotli is preferred to gzip.
fn compressed(path: &str, accepted: &str) -> Option<(&'static str, Cow<'static, [u8]>)> {
    let accepts = |name: &str| {
        accepted
            .split(',')
            .any(|item| item.split(';').next().map(str::trim) == Some(name))
    };

    let mut encodings = [("br", "br"), ("gzip", "gz")]
        .into_iter()
        .filter(|(name, _)| accepts(name));
    encodings.find_map(|(name, extension)| {
        Some((name, frontend_file(&format!("{path}.{extension}"))?.data))
    })
}
