//! Uses the crate that the argument names. The program links nothing of the simulator.

mod network;
mod storage;

use std::time::Duration;

use notify::Watcher as _;

type Checked<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

const SECOND: Duration = Duration::from_secs(1);

fn main() -> Checked {
    match std::env::args().nth(1).unwrap_or_default().as_str() {
        "fjall" => storage::fjall(),
        "if-addrs" => network::interfaces(),
        "notify" => notify(),
        "quanta" => quanta(),
        "quinn" => network::quinn(),
        "reqwest" => network::reqwest(),
        "rusqlite" => storage::rusqlite(),
        "sled" => storage::sled(),
        "smol" => smol(),
        "tokio" => tokio(),
        other => Err(format!("no program uses the crate {other:?}").into()),
    }
}

fn notify() -> Checked {
    let (sender, events) = std::sync::mpsc::channel();
    let mut watcher = notify::recommended_watcher(sender)?;
    watcher.watch("/tmp".as_ref(), notify::RecursiveMode::Recursive)?;
    std::fs::write("/tmp/settings", "new")?;
    let event = events.recv_timeout(SECOND)??;
    assert!(event.kind.is_create() && event.paths[0].ends_with("settings"));
    Ok(())
}

fn quanta() -> Checked {
    let clock = quanta::Clock::new();
    let start = clock.now();
    std::thread::sleep(SECOND);
    let elapsed = clock.now() - start;
    assert!(elapsed.abs_diff(SECOND) < SECOND / 10, "{elapsed:?}");
    Ok(())
}

fn smol() -> Checked {
    let task = smol::spawn(async {
        smol::Timer::after(SECOND).await;
        smol::process::Command::new("echo")
            .arg("hello")
            .output()
            .await
    });
    assert_eq!(smol::block_on(task)?.stdout, b"hello\n");
    Ok(())
}

#[tokio::main]
async fn tokio() -> Checked {
    let output = tokio::process::Command::new("echo").arg("hello").output();
    assert_eq!(output.await?.stdout, b"hello\n");
    Ok(())
}
