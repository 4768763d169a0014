//! Turns the table of views in `view.rs` into the types that the server and the frontend need.

use super::{Content, View};

/// A view that is a struct of its own, instead of a variant of [`View`]. The associated type says
/// which content the view has, so code that expects another content does not compile.
pub trait TypedView {
    type Content: ViewContent;

    /// Returns the view to subscribe to, or `None` for no subscription.
    fn into_view(self) -> Option<View>;
}

impl<V: TypedView> TypedView for Option<V> {
    type Content = V::Content;

    fn into_view(self) -> Option<View> {
        self?.into_view()
    }
}

/// The payload of one variant of [`Content`].
pub trait ViewContent: 'static {
    /// Returns the payload, or `None` if the content is another variant.
    fn of(content: &Content) -> Option<&Self>;
}

/// Declares [`View`], [`Content`], and a [`TypedView`] for each view in the module `typed`.
///
/// Each entry has the form `Name(Payload) from SOURCE { views }`. It declares the variant
/// `Content::Name`, and the variants of `View` whose answer has that content. The source decides
/// where the content is redacted:
///
/// - `from revision`: the content is computed from one revision of the mirror, and
///   `Content::redact` redacts it.
/// - `from server`: the content comes from state that is kept across revisions, such as the journal
///   of events. The server redacts it while reading it, so `Content::redact` leaves it alone.
///
/// A large payload is marked `boxed`, so that `Content` stays small.
macro_rules! views {
    ($(
        $(#[$content_meta:meta])*
        $content:ident($payload:ty $(, $boxed:ident)?) from $source:ident {$(
            $(#[$meta:meta])*
            $view:ident
            $({ $($(#[$field_meta:meta])* $field:ident: $field_type:ty),* $(,)? })?
            $(($value:ident: $value_type:ty))?,
        )*}
    )*) => {
        /// A part of a cluster that a page shows.
        #[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case", deny_unknown_fields)]
        pub enum View {$($(
            $(#[$meta])*
            $view $({ $($(#[$field_meta])* $field: $field_type),* })? $(($value_type))?,
        )*)*}

        /// The content of a view at one revision.
        #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case")]
        pub enum Content {$(
            $(#[$content_meta])*
            $content(views!(@stored $payload $(, $boxed)?)),
        )*}

        impl $crate::access::redact::Redact for Content {
            #[allow(unused_variables, reason = "the server redacts some contents")]
            fn redact(&mut self, reader: &dyn $crate::access::redact::Reader) {
                match self {
                    $(Self::$content(payload) => views!(@redact $source, payload, reader),)*
                }
            }
        }

        /// Each variant of [`View`] as a [`TypedView`] with the same name and fields.
        pub mod typed {
            use super::*;

            $($(views!(@struct $view $({ $($field: $field_type),* })? $(($value_type))?);)*)*
        }

        $(
            impl ViewContent for $payload {
                fn of(content: &Content) -> Option<&Self> {
                    if let Content::$content(payload) = content { Some(payload) } else { None }
                }
            }

            $(impl TypedView for typed::$view {
                type Content = $payload;

                fn into_view(self) -> Option<View> {
                    let Self $({ $($field),* })? $(($value))? = self;
                    Some(View::$view $({ $($field),* })? $(($value))?)
                }
            })*
        )*
    };
    (@stored $payload:ty) => {
        $payload
    };
    (@stored $payload:ty, boxed) => {
        Box<$payload>
    };
    (@redact revision, $payload:ident, $reader:ident) => {
        $payload.redact($reader)
    };
    (@redact server, $payload:ident, $reader:ident) => {
        {}
    };
    (@struct $view:ident { $($field:ident: $type:ty),* }) => {
        #[derive(Debug)]
        pub struct $view { $(pub $field: $type),* }
    };
    (@struct $view:ident $(($type:ty))?) => {
        #[derive(Debug)]
        pub struct $view $((pub $type))?;
    };
}
pub(super) use views;
