//! A minimal HTTP/1.1 server connection that preserves requests byte for byte and can send malformed responses.
//!
//! Request bodies must use `Content-Length`, as all clients under test do.

use std::io;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const MAX_HEAD: usize = 64 * 1024;
const MAX_BODY: usize = 48 * 1024 * 1024;

/// A request as it was received.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub method: String,
    /// The path and query, exactly as received.
    pub target: String,
    headers: Vec<(String, String)>,
    pub body: Vec<u8>,
}

impl Request {
    /// Looks up a header by its lowercase name.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    pub fn parse(head: &str) -> Option<Self> {
        let mut lines = head.split("\r\n");
        let mut words = lines.next()?.split(' ');
        let (method, target, version) = (words.next()?, words.next()?, words.next()?);
        if !version.starts_with("HTTP/1.") || words.next().is_some() {
            return None;
        }
        let headers = lines.map(|line| {
            let (name, value) = line.split_once(':')?;
            Some((name.to_ascii_lowercase(), value.trim().to_owned()))
        });
        let headers = headers.collect::<Option<_>>()?;
        Some(Self { method: method.to_owned(), target: target.to_owned(), headers, body: Vec::new() })
    }
}

/// A connection, and any bytes read past the last request.
pub(crate) struct Connection {
    stream: TcpStream,
    buffer: Vec<u8>,
}

impl Connection {
    pub fn new(stream: TcpStream) -> Self {
        // Ignore errors: without TCP_NODELAY, small responses are only slightly delayed.
        let _ = stream.set_nodelay(true);
        Self { stream, buffer: Vec::new() }
    }

    /// Reads the next request, or returns `None` if the client closed the connection between requests.
    pub async fn read(&mut self) -> io::Result<Option<Request>> {
        let end = loop {
            if let Some(end) = self.buffer.windows(4).position(|window| window == b"\r\n\r\n") {
                break end;
            }
            if self.buffer.len() > MAX_HEAD {
                return Err(malformed("the head is too long"));
            }
            if self.stream.read_buf(&mut self.buffer).await? == 0 {
                return if self.buffer.is_empty() { Ok(None) } else { Err(malformed("the head is truncated")) };
            }
        };
        let mut rest = self.buffer.split_off(end);
        let head = std::mem::take(&mut self.buffer);
        let rest = rest.split_off(4);
        let head = String::from_utf8(head).map_err(|_| malformed("the head is not UTF-8"))?;
        let mut request = Request::parse(&head).ok_or_else(|| malformed("the head is not HTTP/1.1"))?;
        if request.header("transfer-encoding").is_some() {
            return Err(malformed("Transfer-Encoding is not supported"));
        }
        let length = match request.header("content-length") {
            Some(length) => length.parse().map_err(|_| malformed("Content-Length is not a number"))?,
            None => 0,
        };
        if length > MAX_BODY {
            return Err(malformed("the body is too long"));
        }
        self.buffer = rest;
        while self.buffer.len() < length {
            if self.stream.read_buf(&mut self.buffer).await? == 0 {
                return Err(malformed("the body is truncated"));
            }
        }
        let rest = self.buffer.split_off(length);
        request.body = std::mem::replace(&mut self.buffer, rest);
        Ok(Some(request))
    }

    pub async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes).await
    }

    /// Sends a JSON response and keeps the connection open.
    pub async fn write_json(&mut self, status: u16, body: &str) -> io::Result<()> {
        let head =
            format!("HTTP/1.1 {status} \r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n", body.len());
        self.write(&[head.as_bytes(), body.as_bytes()].concat()).await
    }

    /// Closes the connection gracefully.
    pub async fn finish(mut self) {
        // Ignore errors: the peer may have disconnected already.
        let _ = self.stream.shutdown().await;
    }

    /// Closes the connection with a TCP reset.
    pub fn reset(self) {
        // If this fails, the connection still closes without a response, which is enough for the tests.
        let _ = self.stream.set_zero_linger();
    }

    /// Discards incoming data until the client closes the connection.
    pub async fn until_closed(mut self) {
        let mut bytes = [0; 4096];
        while let Ok(1..) = self.stream.read(&mut bytes).await {}
    }
}

fn malformed(what: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_preserves_request_target() {
        let request = Request::parse("GET /v1/a%20b?x=1 HTTP/1.1\r\nHost: h\r\nX-Vault-Token:  t ").unwrap();
        assert_eq!((request.method.as_str(), request.target.as_str()), ("GET", "/v1/a%20b?x=1"));
        assert_eq!(request.header("x-vault-token"), Some("t"));
        assert!(Request::parse("GET /a b HTTP/1.1").is_none());
        assert!(Request::parse("GET /a").is_none());
    }
}
