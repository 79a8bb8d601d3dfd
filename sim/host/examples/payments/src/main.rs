//! Usage: `payments ledger` or `payments gateway [--stable-keys]`.

fn main() -> std::io::Result<()> {
    payments::run()
}
