//! The workload for the clients of echo servers.

use std::time::Duration;

/// Calls `echo` until it has succeeded 40 times, with distinct messages of up to 100 kB. A call can
/// fail during a fault, but must not return another message.
pub async fn check(mut echo: impl AsyncFnMut(String) -> anyhow::Result<String>) {
    let (mut attempts, mut successes) = (0, 0);
    while successes < 40 {
        attempts += 1;
        let message = format!("{attempts:09},").repeat(10_usize.pow(attempts % 5));
        if let Ok(response) = echo(message.clone()).await {
            assert!(response == message, "response {attempts} is wrong");
            successes += 1;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}
