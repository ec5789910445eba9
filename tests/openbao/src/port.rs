//! Ports for servers that can't listen on port 0 and report the result.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};

/// Returns an address of 127.0.0.1 that nothing listens on, and that the system won't assign to another socket for a
/// minute.
///
/// A port that was only bound and released can be assigned again immediately, and a test then talks to another test's
/// server. So this leaves a connection in `TIME_WAIT`, which a server with `SO_REUSEADDR` ignores.
pub fn free_address() -> io::Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let address = listener.local_addr()?;
    let _client = TcpStream::connect(address)?;
    // The side that closes first enters `TIME_WAIT`.
    drop(listener.accept()?);
    Ok(address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_ports_are_not_assigned_again_but_can_be_bound() {
        let reserved: Vec<_> = (0..200).map(|_| free_address().unwrap()).collect();
        for _ in 0..1000 {
            let assigned = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap().local_addr().unwrap();
            assert!(!reserved.contains(&assigned), "{assigned}");
        }
        TcpListener::bind(reserved[0]).unwrap();
    }
}
