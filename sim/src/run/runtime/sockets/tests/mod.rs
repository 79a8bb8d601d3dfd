//! Tests of sockets.

mod connection;
mod streams;
mod udp;
