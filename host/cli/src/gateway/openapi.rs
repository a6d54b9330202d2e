//! The description of the routes in OpenAPI 3.1, from the help of the flags that they take.

use serde_json::{Map, Value, json};

use super::body::Form;
use super::routes::{Question, ROUTES, Route};

const FAILURES: [(&str, &str); 4] = [
    ("400", "A parameter or the body is wrong, or does not suit the table or the ticks"),
    ("401", "The cluster does not accept the key, or needs one"),
    ("403", "The identity lacks a right, or the web page is of another site"),
    ("503", "The cluster does not answer, or the gateway is at a limit; try again"),
];
const OF_READS: [(&str, &str); 3] = [
    ("404", "The symbol is unknown"),
    ("409", "Ticks are known to be missing; gaps=allow gives the others"),
    ("410", "The gateway does not remember the id of a stream's event"),
];
const OF_WRITES: [(&str, &str); 4] = [
    ("408", "The body has not arrived in time"),
    ("409", "The position is not the next one of the producer"),
    ("413", "The body is too large"),
    ("502", "A part of the body may be stored; after any other error, none is"),
];

/// The whole description.
pub(super) fn document() -> Value {
    let mut paths = json!({});
    for route in &ROUTES {
        paths[route.path][if route.is_write() { "post" } else { "get" }] = operation(route);
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "zepto gateway",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "Parameters are the flags of the command line, and messages name them \
                            as flags. A response without its last chunk has failed.",
        },
        "security": [{}, {"token": []}, {"password": []}],
        "paths": paths,
        "components": {
            "securitySchemes": {
                "token": {"type": "http", "scheme": "bearer"},
                "password": {"type": "http", "scheme": "basic"},
            },
            "schemas": {"Problem": {
                "type": "object",
                "required": ["error"],
                "properties": {"error": {"type": "string"}},
            }},
        },
    })
}

fn operation(route: &Route) -> Value {
    let is_stream = route.question == Question::Stream;
    let of_form = |form: Form| {
        let list = json!({"schema": {"type": "array", "items": {"type": "object"}}});
        (form.media_type().to_owned(), if form == Form::Json { list } else { json!({}) })
    };
    let content = match is_stream {
        true => json!({"text/event-stream": {}}),
        false => Map::from_iter(Form::ALL.map(of_form)).into(),
    };
    let mut operation = json!({
        "operationId": route.name,
        "summary": route.about,
        "parameters": Value::from_iter(route.parameters().map(|name| parameter(route, name))),
    });
    let failures = if route.is_write() {
        let bytes = json!({"schema": {"type": "string", "format": "binary"}});
        operation["requestBody"] = json!({"content": {"application/octet-stream": bytes}});
        operation["responses"]["204"] = json!({"description": "All is acknowledged"});
        &OF_WRITES[..]
    } else {
        operation["responses"]["200"] = json!({"description": route.about, "content": content});
        &OF_READS
    };
    let problem = json!({"application/json": {"schema": {"$ref": "#/components/schemas/Problem"}}});
    for (status, why) in FAILURES.iter().chain(failures) {
        operation["responses"][status] = json!({"description": why, "content": problem});
    }
    operation
}

fn parameter(route: &Route, name: &str) -> Value {
    let flag = route.flag(name);
    let own = route.own(name);
    let about = match name {
        "limit" => Some("The most lines of each symbol [default: all]".to_owned()),
        _ => flag.and_then(clap::Arg::get_help).map(ToString::to_string),
    };
    let one = flag.filter(|flag| flag.get_value_delimiter().is_none());
    let of_flag = one.map(clap::Arg::get_possible_values).unwrap_or_default();
    let of_own = own.map_or(&[][..], |own| own.values).iter().copied();
    let values = Vec::from_iter(of_flag.iter().map(|value| value.get_name()).chain(of_own));
    let schema = match name {
        _ if flag.is_some_and(|flag| !flag.get_action().takes_values()) => {
            json!({"type": "boolean"})
        }
        "symbol" if own.is_some() => {
            json!({"type": "array", "items": {"type": "string", "minLength": 1}})
        }
        "points" => json!({"type": "integer", "minimum": 2}),
        "limit" | "count" | "depth" => json!({"type": "integer", "minimum": 1}),
        "position" if own.is_none() => json!({"type": "integer", "minimum": 1}),
        _ if values.is_empty() => json!({"type": "string"}),
        _ => json!({"type": "string", "enum": values}),
    };
    let needs_symbol = match route.question {
        Question::Query(query) => query != "summary",
        question => question == Question::Stream,
    };
    json!({
        "name": name,
        "in": "query",
        "allowEmptyValue": name != "symbol",
        "required": name == "symbol" && needs_symbol,
        "description": about.as_deref().or(own.map(|own| own.about)).unwrap_or("Ignored"),
        "schema": schema,
    })
}
