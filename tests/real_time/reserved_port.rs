//! A port for a server that can neither choose its own nor inherit a socket.

use std::net::{Ipv4Addr, SocketAddr};

use tokio::net::TcpSocket;

/// Returns a local address that stays free for such a server, also while it restarts.
///
/// Linux does not hand out the port of a bound socket. As long as that socket does not listen, a
/// server that names the port can still use it. Other systems forbid that, so there the port is released.
pub fn reserve() -> SocketAddr {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    let address = socket.local_addr().unwrap();

    if cfg!(target_os = "linux") {
        std::mem::forget(socket);
    }
    address
}
