//! Libraries that take a stream run unmodified beside a renamed tokio: on tokio over loopback, and in
//! the simulator over links that lose and delay packets.

mod h2_streams;
mod line_codec;
mod postgres_client;
mod websocket;

use std::future::Future;
use std::time::Duration;

use steadfast_sim::TestError;
use steadfast_sim::fault::{Delay, Episode, Fault, Target};
use tokio::net::{TcpListener, TcpStream};

const PORT: u16 = 4000;

/// Runs a server and a client on tokio over loopback, and then on simulated nodes.
fn on_tokio_and_simulated<S, C>(
    name: &'static str,
    serve: fn(TcpListener) -> S,
    client: fn(String) -> C,
) where
    S: Future<Output = Result<(), TestError>> + Send + 'static,
    C: Future<Output = Result<(), TestError>> + Send + 'static,
{
    let real = async {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?.to_string();
        let server = tokio::spawn(serve(listener));
        client(address).await?;
        server.abort();
        Ok::<_, TestError>(())
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("a runtime starts");
    runtime.block_on(real).expect("the test passes on tokio");

    steadfast_sim::test(name)
        .seeds(0..5)
        .host("server", move || async move {
            serve(TcpListener::bind(("0.0.0.0", PORT)).await?).await
        })
        .faults(|_seed| lossy_links())
        .client("client", move || client(format!("server:{PORT}")))
        .run_programs();
}

fn lossy_links() -> Vec<Episode> {
    let always = Duration::ZERO..Duration::from_secs(10);
    let mean = Duration::from_millis(5);
    let faults = [
        Fault::Drop { probability: 0.1 },
        Fault::Delay(Delay::Exponential { mean }),
    ];
    faults
        .map(|fault| Episode::during(fault, Target::All, always.clone()))
        .to_vec()
}

/// Returns a string larger than any buffer on the path.
fn long_text() -> String {
    "0123456789".repeat(20_000)
}

/// Serves each connection in its own task.
async fn accept_loop<F>(listener: TcpListener, handle: fn(TcpStream) -> F) -> Result<(), TestError>
where
    F: Future<Output: Send> + Send + 'static,
{
    loop {
        let (stream, _) = listener.accept().await?;
        tokio::spawn(handle(stream));
    }
}
