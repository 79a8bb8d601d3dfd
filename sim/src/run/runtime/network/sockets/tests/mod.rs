//! Tests of sockets.

mod streams;
mod udp;
