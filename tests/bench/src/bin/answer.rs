//! An HTTP server that immediately responds to every request with the bytes read from stdin, so that benchmarks measure
//! only the client. Prints its URL and runs until killed.

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;

fn main() -> io::Result<()> {
    let mut response = Vec::new();
    io::stdin().read_to_end(&mut response)?;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    println!("http://{}", listener.local_addr()?);
    thread::scope(|scope| {
        for connection in listener.incoming() {
            let (connection, response) = (connection?, &response);
            scope.spawn(move || serve(connection, response));
        }
        Ok(())
    })
}

fn serve(mut connection: TcpStream, response: &[u8]) -> io::Result<()> {
    let (mut request, mut length) = ([0; 8192], 0);
    loop {
        match connection.read(&mut request[length..])? {
            0 => return Ok(()),
            more => length += more,
        }
        // The benchmarks send no request bodies, so a blank line ends the request.
        if request[..length].ends_with(b"\r\n\r\n") {
            connection.write_all(response)?;
            length = 0;
        }
    }
}
