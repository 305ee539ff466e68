//! Reads JSON from a node's HTTP port, with the login and TLS settings of the command.
//!
//! Each request has its own connection, and a node sends its JSON with a length. So this needs
//! neither keep-alive nor chunks.

use base64::Engine;
use quartet_client::Connector;
use serde::de::DeserializeOwned;
use std::io::{self, ErrorKind, Read, Write};
use std::time::Duration;
use tls::blocking::Stream;

/// Gets a path from `HOST:PORT`. `limit` is the timeout of each step.
pub fn get<T: DeserializeOwned>(
    address: &str,
    path: &str,
    connector: &Connector,
    limit: Duration,
) -> Result<T, String> {
    let response = exchange(address, path, connector, limit).map_err(|error| match error.kind() {
        ErrorKind::WouldBlock | ErrorKind::TimedOut => format!("{address} did not respond in time"),
        _ => format!("{address}: {}", tls::explain(&error).unwrap_or_else(|| error.to_string())),
    })?;
    let body = response.windows(4).position(|end| end == b"\r\n\r\n").map(|at| &response[at + 4..]);
    match (response.strip_prefix(b"HTTP/1.1 ").and_then(|rest| rest.get(..3)), body) {
        (Some(b"200"), Some(body)) => {
            serde_json::from_slice(body).map_err(|error| format!("invalid response from {address}: {error}"))
        }
        (Some(b"404"), _) => Err(format!("{address} does not support this command; upgrade the node")),
        (Some(status), Some(body)) => {
            let problem: serde_json::Value = serde_json::from_slice(body).unwrap_or_default();
            let why = problem["detail"].as_str().unwrap_or("it gives no reason");
            Err(format!("{address} responded with {}: {why}", status.escape_ascii()))
        }
        _ => Err(format!("{address} sent no HTTP response")),
    }
}

fn exchange(address: &str, path: &str, connector: &Connector, limit: Duration) -> io::Result<Vec<u8>> {
    let login = match (connector.user.as_deref(), connector.password.as_deref()) {
        (None, None) => String::new(),
        (user, password) => {
            let pair = format!("{}:{}", user.unwrap_or_default(), password.unwrap_or_default());
            format!("Authorization: Basic {}\r\n", base64::engine::general_purpose::STANDARD.encode(pair))
        }
    };
    let mut stream = Stream::connect(address, connector.tls.as_ref(), limit)?;
    stream.write_all(
        format!("GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n{login}\r\n").as_bytes(),
    )?;
    stream.flush()?;
    let mut response = Vec::new();
    stream.read_to_end(&mut response)?;
    Ok(response)
}
