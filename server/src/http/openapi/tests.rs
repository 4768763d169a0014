//! The snapshots show the contract of the API without its descriptions: one line for each route,
//! field and variant. Unstable schemas are not part of the contract, so only their names are
//! listed.

use std::collections::BTreeSet;

use strum::IntoEnumIterator;
use zooscope_protocol::action::audit::{AuditDetailCode, AuditKind, AuditOutcome};
use zooscope_protocol::action::remedy::AdviceCode;
use zooscope_protocol::action::{EffectCode, GuardCode, PromptCode, WarningCode};
use zooscope_protocol::{FindingCode, Permission, RefusalCode};

use super::*;
use crate::http::{RouteGroups, protected_routes, public_routes};

fn whole_document() -> Value {
    document(&protected_routes(), &public_routes(), "", "zooscope-ID")
}

/// Returns the variant names in the schema of an enum. The schema lists each documented variant as
/// a separate `const`, and all others in one `enum` array.
fn listed_names(schema: &Value) -> BTreeSet<&str> {
    let own = list(&schema["enum"])
        .chain([&schema["const"]])
        .filter_map(Value::as_str);
    own.chain(list(&schema["oneOf"]).flat_map(listed_names))
        .collect()
}

fn assert_listed<C: IntoEnumIterator + Serialize>(document: &Value) {
    let name = std::any::type_name::<C>().rsplit("::").next().unwrap();
    let codes: Vec<Value> = C::iter().map(|code| json!(code)).collect();
    let expected = codes.iter().filter_map(Value::as_str).collect();

    let schema = &document["components"]["schemas"][name];
    assert_eq!(listed_names(schema), expected, "{name}");
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Formats a field as `name: type`, `name?: type` or `name?: type = default`.
fn field(name: &str, is_required: bool, schema: &Value) -> String {
    let optional = if is_required { "" } else { "?" };
    let field = format!("{name}{optional}: {}", shape(schema));

    match &schema["default"] {
        Value::Null => field,
        default => format!("{field} = {default}"),
    }
}

fn fields(schema: &Value) -> Vec<String> {
    let is_required = |name: &str| list(&schema["required"]).any(|required| required == name);
    entries(&schema["properties"])
        .map(|(name, property)| field(name, is_required(name), property))
        .collect()
}

fn variants(schema: &Value) -> Vec<String> {
    let constants = list(&schema["enum"]).chain(schema.get("const"));
    let mut found: Vec<String> = constants.map(Value::to_string).collect();

    for alternative in list(&schema["oneOf"]).chain(list(&schema["anyOf"])) {
        match alternative.get("enum") {
            Some(_) => found.extend(variants(alternative)),
            None => found.push(shape(alternative)),
        }
    }
    found
}

/// Formats a schema on one line, in a notation like TypeScript's.
fn shape(schema: &Value) -> String {
    let mut parts = Vec::new();
    if let Some(reference) = schema["$ref"].as_str() {
        parts.push(reference.replace("#/components/schemas/", ""));
    }

    let (fields, variants) = (fields(schema), variants(schema));
    if !fields.is_empty() {
        parts.push(format!("{{{}}}", fields.join(", ")));
    }
    if !variants.is_empty() {
        parts.push(variants.join(" | "));
    }

    if parts.is_empty() {
        plain_shape(schema)
    } else {
        parts.join(" & ")
    }
}

/// Formats a schema that is not a reference and has no fields or variants.
fn plain_shape(schema: &Value) -> String {
    let types = list(&schema["type"]).chain([&schema["type"]]);
    let describe = |name: &str| match (name, &schema["additionalProperties"]) {
        ("null", _) => name.to_owned(),
        ("array", _) => format!("[{}]", shape(&schema["items"])),
        ("object", values @ Value::Object(_)) => format!("{{*: {}}}", shape(values)),
        _ => schema["format"].as_str().unwrap_or(name).to_owned(),
    };

    let types: Vec<String> = types.filter_map(Value::as_str).map(describe).collect();
    if types.is_empty() {
        "any".to_owned()
    } else {
        types.join(" | ")
    }
}

/// The body of a request or a response: the shape of JSON, or the media types of a file.
fn body(message: &Value) -> Vec<String> {
    let describe = |(media_type, content): (&String, &Value)| match media_type.as_str() {
        JSON => shape(&content["schema"]),
        _ => media_type.clone(),
    };
    entries(&message["content"]).map(describe).collect()
}

/// Formats a route as one line of the snapshot. The line leaves out what all routes have in common:
/// headers, and the responses `4XX` and `5XX`.
fn route_line(method: &str, path: &str, operation: &Value) -> String {
    let mut words = vec![method.to_uppercase(), path.to_owned()];
    if operation.get("security").is_some() {
        words.push("public".to_owned());
    }

    let query: Vec<String> = list(&operation["parameters"])
        .filter(|parameter| parameter["in"] == "query")
        .map(|parameter| {
            let name = parameter["name"].as_str().unwrap();
            field(name, parameter["required"] == true, &parameter["schema"])
        })
        .collect();
    if !query.is_empty() {
        words.push(format!("({})", query.join(", ")));
    }
    words.extend(body(&operation["requestBody"]));

    for (status, response) in entries(&operation["responses"]) {
        if !status.ends_with("XX") {
            words.push(format!("-> {status}"));
            words.extend(body(response));
        }
    }
    words.join(" ")
}

fn is_unstable(schema: &Value) -> bool {
    schema["x-unstable"] == true
}

/// Adds the names of the schemas that `value` refers to, directly or through stable schemas.
fn collect_references<'a>(value: &'a Value, schemas: &'a Value, names: &mut BTreeSet<&'a str>) {
    if is_unstable(value) {
        return;
    }

    if let Some(reference) = value["$ref"].as_str() {
        let name = reference.trim_start_matches("#/components/schemas/");
        if names.insert(name) {
            collect_references(&schemas[name], schemas, names);
        }
    }

    for inner in list(value).chain(entries(value).map(|(_, inner)| inner)) {
        collect_references(inner, schemas, names);
    }
}

fn schema_lines(name: &str, schema: &Value) -> Vec<String> {
    if is_unstable(schema) {
        return vec![format!("{name} = unstable")];
    }

    let fields = fields(schema).into_iter().map(|field| format!("  {field}"));
    let variants = variants(schema)
        .into_iter()
        .map(|variant| format!("  | {variant}"));
    let members: Vec<String> = fields.chain(variants).collect();

    if members.is_empty() || schema.get("$ref").is_some() {
        vec![format!("{name} = {}", shape(schema))]
    } else {
        [name.to_owned()].into_iter().chain(members).collect()
    }
}

/// Compares `lines` with the saved snapshot. Run `make snapshots` to update the snapshots.
fn assert_snapshot(name: &str, lines: &[String]) {
    insta::with_settings!({ prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!(name, lines.join("\n"));
    });
}

#[test]
fn routes_match_snapshot() {
    let document = whole_document();

    let mut lines = Vec::new();
    for (path, operations) in entries(&document["paths"]) {
        for (method, operation) in entries(operations) {
            lines.push(route_line(method, path, operation));
        }
    }
    assert_snapshot("routes", &lines);
}

/// If you add a line to this snapshot or to the snapshot `routes`, also give that route a role in
/// the test `routes_enforce_roles`.
#[test]
fn routes_outside_the_api_match_snapshot() {
    let RouteGroups {
        protected: _,
        public: _,
        oidc,
        metrics,
        probes,
    } = RouteGroups::new();

    let routes = oidc.merge(metrics).merge(probes).routes;
    let line = |route: &Route| {
        format!(
            "{} {}",
            super::method_name(route.method).to_uppercase(),
            route.path
        )
    };
    let lines: Vec<String> = routes.iter().map(line).collect();
    assert_snapshot("other_routes", &lines);
}

#[test]
fn schemas_match_snapshot() {
    let document = whole_document();

    let schemas = &document["components"]["schemas"];
    let mut names = BTreeSet::new();
    collect_references(&document["paths"], schemas, &mut names);

    let lines: Vec<String> = names
        .into_iter()
        .flat_map(|name| schema_lines(name, &schemas[name]))
        .collect();
    assert_snapshot("schemas", &lines);
}

#[test]
fn document_has_no_unused_schema() {
    let document = whole_document();
    let text = document.to_string();

    for (name, _) in entries(&document["components"]["schemas"]) {
        let reference = format!("\"#/components/schemas/{name}\"");
        assert!(text.contains(&reference), "no route uses {name}");
    }
}

#[test]
fn document_lists_all_codes() {
    let document = whole_document();

    assert_listed::<FindingCode>(&document);
    assert_listed::<GuardCode>(&document);
    assert_listed::<WarningCode>(&document);
    assert_listed::<EffectCode>(&document);
    assert_listed::<PromptCode>(&document);
    assert_listed::<AdviceCode>(&document);
    assert_listed::<RefusalCode>(&document);
    assert_listed::<Permission>(&document);
    assert_listed::<AuditKind>(&document);
    assert_listed::<AuditOutcome>(&document);
    assert_listed::<AuditDetailCode>(&document);
}
