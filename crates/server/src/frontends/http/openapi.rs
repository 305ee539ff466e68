//! `/openapi.json`: the OpenAPI 3.1 document of the HTTP API, generated from the handlers.

use super::{
    admin, conflict_file, conflicts, doctor, faults, inspection, kvs, links, listing, members, playground,
    problem, response_headers, settings, watch, whoami,
};
use axum::Json;
use utoipa::OpenApi;
use utoipa::openapi::header::HeaderBuilder;
use utoipa::openapi::path::Operation;
use utoipa::openapi::schema::{KnownFormat, ObjectBuilder, SchemaFormat, Type};
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityScheme};
use utoipa::openapi::{Content, Ref, RefOr, ResponseBuilder};

const UNAUTHORIZED: &str = "The user or password is missing or wrong; code `unauthorized`";
const FORBIDDEN: &str = "The user may not do this; code `forbidden`. Without a login, also `loopback_only` for a client on another machine, and `cross_site` for an unknown Host";

#[derive(OpenApi)]
#[openapi(
    info(title = "Quartet", description = "A distributed key-value store. Each request can choose its consistency level: linearizable (the default), sequential, causal or eventual."),
    paths(kvs::get, kvs::put, kvs::delete, listing::list, watch::watch, conflicts::get, conflict_file::list, admin::healthz, admin::readyz, admin::status, doctor::doctor, admin::metrics, faults::list, faults::make, faults::heal, playground::run, whoami::whoami, inspection::nodes, inspection::activity, inspection::slow_log, inspection::replicas, members::members, members::order_member, settings::settings, settings::change_settings, document),
    components(schemas(problem::Problem, conflicts::Conflict, conflicts::SupersededBy)),
    security((), ("password" = []), ("token" = [])),
    modifiers(&Password, &ResponseHeaders)
)]
pub(super) struct Document;

/// Adds the ways to log in, and the errors of every operation that needs a login.
struct Password;

impl utoipa::Modify for Password {
    fn modify(&self, document: &mut utoipa::openapi::OpenApi) {
        if let Some(components) = document.components.as_mut() {
            components
                .add_security_scheme("password", SecurityScheme::Http(Http::new(HttpAuthScheme::Basic)));
            components.add_security_scheme("token", SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer)));
        }
        let problem = |description| {
            let body = Content::new(Some(Ref::from_schema_name("Problem")));
            ResponseBuilder::new().description(description).content("application/problem+json", body).into()
        };
        for item in document.paths.paths.values_mut() {
            let operations = [&mut item.get, &mut item.put, &mut item.post, &mut item.delete];
            for operation in operations.into_iter().flatten().filter(|it| it.security.is_none()) {
                let responses = &mut operation.responses.responses;
                responses.insert("401".to_owned(), problem(UNAUTHORIZED));
                responses.entry("403".to_owned()).or_insert_with(|| problem(FORBIDDEN));
            }
        }
    }
}

/// Adds the headers of responses from the state (`response_headers`).
struct ResponseHeaders;

impl utoipa::Modify for ResponseHeaders {
    fn modify(&self, document: &mut utoipa::openapi::OpenApi) {
        const FROM_THE_STATE: [&str; 5] = ["200", "201", "304", "404", "412"];
        let of_keys = document
            .paths
            .paths
            .iter_mut()
            .filter(|(path, _)| path.ends_with("/{key}") && !path.starts_with("/admin"))
            .flat_map(|(_, path)| [&mut path.get, &mut path.put, &mut path.delete].into_iter().flatten());
        for operation in of_keys {
            describe_as_binary(operation);
            for (status, response) in &mut operation.responses.responses {
                let RefOr::T(response) = response else { continue };
                if FROM_THE_STATE.contains(&status.as_str()) {
                    for (name, meaning) in response_headers::HEADERS {
                        let text = ObjectBuilder::new().schema_type(Type::String);
                        let header = HeaderBuilder::new().schema(Some(text)).description(Some(meaning));
                        response.headers.insert(name.to_owned(), header.build().into());
                    }
                }
            }
        }
    }
}

/// Describes values as binary strings. The handler's type would make them arrays of numbers.
fn describe_as_binary(operation: &mut Operation) {
    const BYTES: &str = "application/octet-stream";
    let bodies = operation.request_body.iter_mut().filter_map(inline).map(|it| it.content.get_mut(BYTES));
    let responses =
        operation.responses.responses.values_mut().filter_map(inline).map(|it| it.content.get_mut(BYTES));
    for content in bodies.chain(responses).flatten().filter_map(inline) {
        let format = SchemaFormat::KnownFormat(KnownFormat::Binary);
        content.schema =
            Some(ObjectBuilder::new().schema_type(Type::String).format(Some(format)).build().into());
    }
}

/// The item, unless it is a reference to one.
fn inline<T>(item: &mut RefOr<T>) -> Option<&mut T> {
    match item {
        RefOr::T(item) => Some(item),
        RefOr::Ref(_) => None,
    }
}

/// Returns this OpenAPI document.
#[utoipa::path(get, path = "/openapi.json", tag = "admin", security(()), responses((status = 200, description = "OpenAPI", body = serde_json::Value, content_type = "application/json")))]
pub(super) async fn document() -> Json<serde_json::Value> {
    Json(as_json())
}

/// The document as it is served.
pub(super) fn as_json() -> serde_json::Value {
    let mut document = serde_json::to_value(Document::openapi()).expect("texts and numbers are valid JSON");
    super::commands::document::describe(&mut document);
    links::describe(&mut document);
    document
}
