//! The codecs of tokio-util.

use futures_util::{SinkExt, StreamExt};
use steadfast_sim::TestError;
use tokio::net::TcpStream;
use tokio_util::codec::{Framed, LinesCodec, LinesCodecError};

use crate::{accept_loop, on_tokio_and_simulated};

async fn uppercase(stream: TcpStream) -> Result<(), LinesCodecError> {
    let mut lines = Framed::new(stream, LinesCodec::new());
    while let Some(line) = lines.next().await {
        lines.send(line?.to_uppercase()).await?;
    }
    Ok(())
}

async fn call_server(address: String) -> Result<(), TestError> {
    let stream = TcpStream::connect(&address).await?;
    let mut lines = Framed::new(stream, LinesCodec::new());
    for number in 0..20 {
        lines.send(format!("line {number}")).await?;
    }
    for number in 0..20 {
        let line = lines.next().await.ok_or("closed")??;
        assert_eq!(line, format!("LINE {number}"));
    }
    Ok(())
}

#[test]
fn codecs_frame_lines() {
    let serve = |listener| accept_loop(listener, uppercase);
    on_tokio_and_simulated("codecs_frame_lines", serve, call_server);
}
