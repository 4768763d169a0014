//! The JSON schemas of types that implement `Serialize` by hand.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};

use crate::action::Due;
use crate::{Bytes, RecipeNames, SessionId, Timestamp, ZnodePath, Zxid};

macro_rules! schema {
    ($name:ident, $schema:tt) => {
        impl JsonSchema for $name {
            fn schema_name() -> Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                json_schema!($schema)
            }
        }
    };
}

schema!(Bytes, {"type": "string", "contentEncoding": "base64"});
schema!(Due, {"type": "string", "description": "`now`, or a time in RFC 3339."});
schema!(RecipeNames, {"anyOf": [{"type": "string"}, {"type": "array", "items": {"type": "string"}}]});
schema!(SessionId, {"type": "string", "pattern": "^0x[0-9a-fA-F]{1,16}$"});
schema!(Timestamp, {"type": "string", "description": "RFC 3339 in UTC.", "examples": ["2026-01-31T03:12:00.000Z"]});
schema!(ZnodePath, {"type": "string", "pattern": "^/"});
schema!(Zxid, {"type": "string", "pattern": "^-?[0-9]+$"});
