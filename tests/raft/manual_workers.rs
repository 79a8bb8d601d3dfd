//! The workers of the manual that use the store. A test checks that the manual has the same text.
#![expect(clippy::print_stdout, reason = "the manual's examples print")]

use std::time::Duration;

use steadfast::coordination::Election;
use steadfast::store::Operation;
use steadfast::supervision::ChildSpec;
use steadfast::{Context, SystemError};

type BoxError = Box<dyn std::error::Error + Send + Sync>;

pub(crate) fn scheduler_spec(id: String) -> ChildSpec {
    ChildSpec::worker(id, schedule)
}

pub(crate) fn archiver_spec(id: String) -> ChildSpec {
    ChildSpec::worker(id, archiver)
}

async fn schedule(context: Context) -> Result<(), BoxError> {
    let system = context.system()?;
    let session = system.session().await?;
    let lead = Election::new(&session, "scheduler")
        .campaign("node 1", Duration::MAX)
        .await?;

    let work = async {
        for job in 1..=3 {
            // Applied only if this session is still the leader.
            lead.transact([Operation::put(format!("jobs/{job}"), "")])
                .await?;
        }
        Ok::<(), BoxError>(())
    };
    lead.while_leading(work).await??;

    system.stop().await?;
    Ok(())
}

async fn archiver(context: Context) -> Result<(), SystemError> {
    let system = context.system()?;
    loop {
        let lock = system.lock("archive", Duration::from_secs(60)).await?;
        let work = async { println!("archiving with token {}", lock.token().get()) };
        lock.while_held(work).await?;
        lock.release().await?;
        context.sleep(Duration::from_millis(200)).await;
    }
}
