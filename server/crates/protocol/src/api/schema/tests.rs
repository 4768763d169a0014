//! Generates `schemas.json`.

use std::borrow::Cow;
use std::{env, fs};

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::{Map, Value};

use super::{BODIES, QUERIES};
use crate::action::Due;
use crate::{Bytes, RecipeNames, SessionId, Timestamp, ZnodePath, Zxid};

pub(super) type Entry = (&'static str, fn(&mut SchemaGenerator) -> Schema);

/// Implements `JsonSchema` for a type that implements `Serialize` by hand.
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

pub(super) fn inline_schema<T: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    T::json_schema(generator)
}

pub(super) fn schema_reference<T: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    generator.subschema_for::<T>()
}

fn generate(entries: &[Entry], generator: &mut SchemaGenerator) -> Map<String, Value> {
    let entry = |(key, schema): &Entry| ((*key).to_owned(), schema(generator).to_value());
    entries.iter().map(entry).collect()
}

/// Formats a section of the file with one line for each schema, so that changes to different types
/// merge without conflicts.
fn section(name: &str, schemas: &Map<String, Value>) -> String {
    let lines: Vec<String> = schemas
        .iter()
        .map(|(key, schema)| format!("\"{key}\":{schema}"))
        .collect();
    format!("\"{name}\":{{\n{}\n}}", lines.join(",\n"))
}

#[test]
fn schema_file_is_current() {
    let mut generator = SchemaSettings::draft2020_12()
        .with(|settings| settings.definitions_path = "/components/schemas".into())
        .into_generator();
    let sections = [
        section("queries", &generate(QUERIES, &mut generator)),
        section("bodies", &generate(BODIES, &mut generator)),
        section("definitions", &generator.take_definitions(true)),
    ];
    let expected = format!("{{\n{}\n}}\n", sections.join(",\n"));

    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/schemas.json");
    if fs::read_to_string(file).unwrap() != expected {
        assert!(
            env::var("INSTA_UPDATE").is_ok_and(|mode| mode == "always"),
            "schemas.json is outdated; run `make snapshots`"
        );
        fs::write(file, expected).unwrap();
    }
}
