//! The README's demo: a node applies a write and dies before it responds. The client fails over and finds out that the
//! write was applied, so the secret gets only one new version.
//!
//! The three nodes are simulated: each forwards its connections to the same in-memory server.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use baokit::Client;
use baokit_devserver::DevServer;

/// If set, the node that receives the next write dies.
static DIE_ON_WRITE: AtomicBool = AtomicBool::new(false);

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let server = DevServer::start().await?;
    let nodes = [start_node(server.address())?, start_node(server.address())?, start_node(server.address())?];
    let client = Client::builder().urls(nodes).token("root").allowed_mounts(["secret"]).build()?;

    let uri = "openbao+kv2://secret/app/api#token";
    let first = client.write(uri, "first-value").await?;
    println!("write:   version {}", first.new_version);

    DIE_ON_WRITE.store(true, Ordering::SeqCst);
    let change = client.rotate(uri, "second-value").await?;
    println!("rotate:  version {} -> {}, without an error", change.old_version, change.new_version);

    let token = client.read(uri).await?;
    println!("read:    {}, and the newest version is {}", token.expose_str()?, token.version());
    Ok(())
}

/// Starts a node in front of `server`, and returns its URL.
fn start_node(server: SocketAddr) -> io::Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let url = format!("http://{}", listener.local_addr()?);
    let is_dead = Arc::new(AtomicBool::new(false));
    thread::spawn(move || {
        for client in listener.incoming().flatten().take_while(|_| !is_dead.load(Ordering::SeqCst)) {
            let is_dead = is_dead.clone();
            thread::spawn(move || forward(&client, server, &is_dead));
        }
    });
    Ok(url)
}

/// Forwards one connection until the client closes it or the node dies.
fn forward(client: &TcpStream, server: SocketAddr, is_dead: &AtomicBool) -> io::Result<()> {
    let server = TcpStream::connect(server)?;
    let has_fatal_write = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            let _ = copy_while(client, &server, |request| {
                if request.starts_with(b"POST /v1/secret/data/") && DIE_ON_WRITE.swap(false, Ordering::SeqCst) {
                    has_fatal_write.store(true, Ordering::SeqCst);
                }
                !is_dead.load(Ordering::SeqCst)
            });
            server.shutdown(Shutdown::Both)
        });
        let _ = copy_while(&server, client, |_response| {
            if has_fatal_write.load(Ordering::SeqCst) {
                println!("cluster: a node applied the next write, and died before it responded");
                is_dead.store(true, Ordering::SeqCst);
            }
            !is_dead.load(Ordering::SeqCst)
        });
        client.shutdown(Shutdown::Both)
    })
}

/// Copies bytes until `source` ends or `accept` rejects a chunk.
fn copy_while(mut source: &TcpStream, mut target: &TcpStream, accept: impl Fn(&[u8]) -> bool) -> io::Result<()> {
    let mut buffer = [0; 4096];
    loop {
        let length = source.read(&mut buffer)?;
        match buffer.get(..length) {
            Some(chunk) if length > 0 && accept(chunk) => target.write_all(chunk)?,
            _ => return Ok(()),
        }
    }
}
