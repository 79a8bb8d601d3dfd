//! Threads, futexes, clocks and signals.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::sync::{Barrier, Condvar, Mutex};
use std::thread;
use std::time::Instant;

use nix::sys::signal::{SigSet, Signal, raise};
use tokio::signal::unix::{SignalKind, signal};

use crate::linux::MILLISECOND;

on_both_kernels! {
    fn mutex_excludes_threads_that_sleep_while_holding_it() {
        let count = Mutex::new(0);
        let barrier = Barrier::new(4);
        thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    barrier.wait();
                    let mut count = count.lock().unwrap();
                    let before = *count;
                    thread::sleep(MILLISECOND);
                    *count = before + 1;
                });
            }
        });
        assert_eq!(count.into_inner()?, 4);
    }

    fn waits_last_at_least_their_timeouts() {
        let start = Instant::now();
        let mutex = Mutex::new(());
        let waited = Condvar::new().wait_timeout_while(mutex.lock().unwrap(), 5 * MILLISECOND, |()| true);
        assert!(waited.unwrap().1.timed_out());
        let (_sender, receiver) = sync_channel::<()>(0);
        assert_eq!(receiver.recv_timeout(5 * MILLISECOND), Err(RecvTimeoutError::Timeout));
        thread::sleep(5 * MILLISECOND);
        assert!(start.elapsed() >= 15 * MILLISECOND);
    }

    fn join_returns_after_thread_locals_are_destroyed() {
        static DESTROYED: AtomicU32 = AtomicU32::new(0);
        struct Local;
        impl Drop for Local {
            fn drop(&mut self) {
                thread::sleep(MILLISECOND);
                DESTROYED.fetch_add(1, SeqCst);
            }
        }
        thread_local!(static LOCAL: Local = const { Local });
        for count in 1..=20 {
            let thread = thread::Builder::new().name("worker".into()).spawn(|| {
                LOCAL.with(|_| nix::sys::prctl::get_name())
            })?;
            assert_eq!(thread.join().unwrap()?.to_str()?, "worker");
            assert_eq!(DESTROYED.load(SeqCst), count);
        }
    }

    fn loops_that_yield_or_read_the_clock_let_time_pass() {
        let start = Instant::now();
        let is_done = AtomicBool::new(false);
        while start.elapsed() < 20 * MILLISECOND {}
        thread::scope(|scope| {
            scope.spawn(|| {
                thread::sleep(20 * MILLISECOND);
                is_done.store(true, SeqCst);
            });
            while !is_done.load(SeqCst) {
                thread::yield_now();
            }
        });
    }

    fn blocked_signal_is_delivered_when_it_is_unblocked() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            let mut signals = signal(SignalKind::user_defined1())?;
            let mask = SigSet::from(Signal::SIGUSR1);
            mask.thread_block()?;
            raise(Signal::SIGUSR1)?;
            assert!(tokio::time::timeout(5 * MILLISECOND, signals.recv()).await.is_err());
            mask.thread_unblock()?;
            assert_eq!(signals.recv().await, Some(()));
            std::io::Result::Ok(())
        })?;
    }
}
