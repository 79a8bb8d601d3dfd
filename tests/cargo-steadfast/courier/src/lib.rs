//! A library with a leak, and a warning that its users must not see.

fn unused() {}

pub fn dispatch() {
    tokio::spawn(async { tokio::spawn(std::future::pending::<()>()) });
}

pub fn random() -> u8 {
    let mut bytes = [0];
    getrandom::getrandom(&mut bytes).unwrap();
    bytes[0]
}
