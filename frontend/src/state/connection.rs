//! The WebSocket connection: detects its loss and reconnects.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use leptos::prelude::*;
use wasm_bindgen::JsCast;
use wasm_bindgen::closure::Closure;
use zooscope_protocol::{ClientFrame, ServerFrame};

use crate::connection_status::reconnect_delay_ms;

const SUBPROTOCOL: &str = "zooscope.v1";
/// The server sends a heartbeat every second. After this silence the connection is considered dead.
const SILENCE_TIMEOUT_MS: f64 = 6_000.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionState {
    Connecting,
    Open,
    Lost,
    Offline,
}

pub(crate) enum ConnectionEvent {
    /// Subscriptions must be sent again.
    Opened,
    Frame(ServerFrame),
    /// The connection was lost, or an attempt failed.
    Lost,
}

#[derive(Clone)]
pub(crate) struct Connection(Rc<Inner>);

type Handler = (&'static str, Closure<dyn FnMut(web_sys::Event)>);

struct Inner {
    url: String,
    state: RwSignal<ConnectionState>,
    socket: RefCell<Option<web_sys::WebSocket>>,
    /// Event listeners of the current socket.
    handlers: RefCell<Vec<Handler>>,
    attempt: Cell<usize>,
    last_frame_at: Cell<f64>,
    /// Incremented by each attempt, to ignore events of older sockets.
    generation: Cell<u32>,
    retry: Cell<Option<TimeoutHandle>>,
    on_event: Box<dyn Fn(ConnectionEvent)>,
}

impl Connection {
    pub(crate) fn open(
        url: String,
        state: RwSignal<ConnectionState>,
        on_event: impl Fn(ConnectionEvent) + 'static,
    ) -> Self {
        let connection = Self(Rc::new(Inner {
            url,
            state,
            socket: RefCell::default(),
            handlers: RefCell::default(),
            attempt: Cell::new(0),
            last_frame_at: Cell::new(js_sys::Date::now()),
            generation: Cell::new(0),
            retry: Cell::new(None),
            on_event: Box::new(on_event),
        }));
        connection.connect();
        connection.watch_network();
        connection
    }

    /// Frames are dropped while disconnected. Subscriptions are sent again after connecting.
    pub(crate) fn send(&self, frame: &ClientFrame) {
        let socket = self.0.socket.borrow();
        let Some(socket) = socket.as_ref().filter(|socket| socket.ready_state() == web_sys::WebSocket::OPEN)
        else {
            return;
        };
        if let Ok(bytes) = postcard::to_stdvec(frame) {
            // If sending fails, the socket closes, which is handled there.
            let _ = socket.send_with_u8_array(&bytes);
        }
    }

    fn connect(&self) {
        self.drop_socket();
        let generation = self.0.generation.get().wrapping_add(1);
        self.0.generation.set(generation);
        self.0.last_frame_at.set(js_sys::Date::now());
        let Ok(socket) = web_sys::WebSocket::new_with_str(&self.0.url, SUBPROTOCOL) else {
            self.handle_loss();
            return;
        };
        socket.set_binary_type(web_sys::BinaryType::Arraybuffer);
        for (name, handler) in [
            ("open", Self::opened as fn(&Self, &web_sys::Event)),
            ("message", Self::message),
            ("close", |connection, _| connection.handle_loss()),
        ] {
            let connection = self.clone();
            let handler = Closure::<dyn FnMut(web_sys::Event)>::new(move |event: web_sys::Event| {
                if connection.0.generation.get() == generation {
                    handler(&connection, &event);
                }
            });
            let _ = socket.add_event_listener_with_callback(name, handler.as_ref().unchecked_ref());
            self.0.handlers.borrow_mut().push((name, handler));
        }
        *self.0.socket.borrow_mut() = Some(socket);
    }

    fn drop_socket(&self) {
        // Change the generation first, so that closing the socket is not handled as a loss.
        self.0.generation.set(self.0.generation.get().wrapping_add(1));
        let handlers = self.0.handlers.take();
        if let Some(socket) = self.0.socket.borrow_mut().take() {
            // Sockets report their end long after they were closed.
            for (name, handler) in &handlers {
                let _ = socket.remove_event_listener_with_callback(name, handler.as_ref().unchecked_ref());
            }
            let _ = socket.close();
        }
        // One of the handlers may be running now. Drop them afterwards.
        set_timeout(move || drop(handlers), Duration::ZERO);
    }

    fn opened(&self, _: &web_sys::Event) {
        self.0.last_frame_at.set(js_sys::Date::now());
        (self.0.on_event)(ConnectionEvent::Opened);
    }

    fn message(&self, event: &web_sys::Event) {
        let now = js_sys::Date::now();
        self.0.last_frame_at.set(now);
        let data = event.unchecked_ref::<web_sys::MessageEvent>().data();
        let bytes = js_sys::Uint8Array::new(&data).to_vec();
        match postcard::from_bytes::<ServerFrame>(&bytes) {
            Ok(frame) => {
                // Reset the backoff only after a heartbeat, which proves that the connection works.
                if matches!(frame, ServerFrame::Heartbeat { .. }) {
                    self.0.attempt.set(0);
                }
                self.0.state.maybe_update(|state| {
                    std::mem::replace(state, ConnectionState::Open) != ConnectionState::Open
                });
                (self.0.on_event)(ConnectionEvent::Frame(frame));
            }
            // The server has another version. Reloading the page helps.
            Err(_) => self.handle_loss(),
        }
    }

    fn handle_loss(&self) {
        self.drop_socket();
        let offline = !is_online();
        let next = if offline { ConnectionState::Offline } else { ConnectionState::Lost };
        self.0.state.maybe_update(|state| std::mem::replace(state, next) != next);
        (self.0.on_event)(ConnectionEvent::Lost);
        let attempt = self.0.attempt.get();
        self.0.attempt.set(attempt.saturating_add(1));
        self.retry_after(reconnect_delay_ms(attempt, js_sys::Math::random()));
    }

    fn retry_after(&self, millis: u32) {
        if let Some(timer) = self.0.retry.take() {
            timer.clear();
        }
        let connection = self.clone();
        let delay = Duration::from_millis(u64::from(millis));
        self.0.retry.set(set_timeout_with_handle(move || connection.connect(), delay).ok());
    }

    fn is_open(&self) -> bool {
        self.0.socket.borrow().as_ref().is_some_and(|socket| socket.ready_state() <= web_sys::WebSocket::OPEN)
    }

    /// Reconnects when the network or the page comes back, and detects silence.
    fn watch_network(&self) {
        let connection = self.clone();
        let _ = window_event_listener(leptos::ev::online, move |_| connection.retry_after(0));
        let connection = self.clone();
        let _ = window_event_listener(leptos::ev::offline, move |_| connection.handle_loss());
        let connection = self.clone();
        let page_shown = Closure::<dyn FnMut(web_sys::Event)>::new(move |_| {
            if !document().hidden() && !connection.is_open() {
                connection.retry_after(0);
            }
        });
        let _ = document()
            .add_event_listener_with_callback("visibilitychange", page_shown.as_ref().unchecked_ref());
        // The listener lives as long as the page.
        page_shown.forget();
        let connection = self.clone();
        let check = move || {
            // Browsers throttle timers of hidden pages.
            let is_silent = js_sys::Date::now() - connection.0.last_frame_at.get() > SILENCE_TIMEOUT_MS;
            if is_silent && !document().hidden() && connection.0.socket.borrow().is_some() {
                connection.handle_loss();
            }
        };
        let _ = set_interval_with_handle(check, Duration::from_secs(1));
    }
}

pub(crate) fn is_online() -> bool {
    window().navigator().on_line()
}
