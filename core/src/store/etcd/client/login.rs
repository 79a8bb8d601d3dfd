//! The login of one connection, which all its requests share.
//!
//! A member hashes the password of every login, even of a cancelled one, so repeating a slow
//! login slows the next. A login therefore belongs to its connection and not to a request. It
//! needs no task: every waiter polls it, and without waiters the connection buffers the response.

use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use crate::runtime::{BoxFuture, Clock as _, Timestamp, timeout};
use crate::store::clock::AnyClock;
use crate::store::etcd::wire::{WireError, WireRefusal};
use crate::supervision::Backoff;
use crate::sync::{Mutex, Notify};

const TIMEOUT: Duration = Duration::from_secs(30);

/// The delay after a failed login, which doubles with each further one up to the maximum.
const BACKOFF: Backoff = Backoff::doubling(Duration::from_millis(100), Duration::from_secs(5));

/// A failed login.
pub(super) struct LoginFailure {
    pub(super) error: WireError,
    /// Whether the member may have hashed the password. Otherwise there is no backoff, which would
    /// only delay the recovery from an outage.
    pub(super) may_have_hashed: bool,
}

impl LoginFailure {
    /// Returns the error of the requests that needed the login. They were not sent.
    pub(super) fn of_login(error: WireError, may_have_hashed: bool) -> Self {
        let error = match error {
            WireError::NotTaken { reason } | WireError::Lost { reason } => WireError::NotTaken {
                reason: format!("the login to etcd failed: {reason}"),
            },
            WireError::Refused(refusal) => WireError::Refused(WireRefusal::Other {
                reason: format!("the login to etcd was rejected: {refusal}"),
            }),
        };
        Self {
            error,
            may_have_hashed,
        }
    }
}

/// A login in progress.
struct PendingLogin<T> {
    login: BoxFuture<'static, Result<T, LoginFailure>>,
    started_at: Timestamp,
}

/// The time after a failed login during which callers receive its error.
struct Cooldown {
    error: WireError,
    retry_at: Timestamp,
}

struct State<T> {
    /// The client of the last successful login, and the number of its token.
    client: Option<(T, u64)>,
    pending: Option<PendingLogin<T>>,
    /// Set if the last login has failed.
    failed: Option<Cooldown>,
    next_backoff: Duration,
    /// The number of calls to [`Login::release_waiters`].
    releases: u64,
}

impl<T> State<T> {
    fn finish(&mut self, result: Result<T, LoginFailure>, now: Timestamp) {
        self.pending = None;
        match result {
            Ok(client) => {
                let token = self.client.as_ref().map_or(1, |(_, token)| token + 1);
                self.client = Some((client, token));
                self.failed = None;
                self.next_backoff = BACKOFF.base;
            }
            Err(failure) => {
                let mut retry_at = now;
                if failure.may_have_hashed {
                    retry_at = now + self.next_backoff;
                    self.next_backoff = BACKOFF.after(self.next_backoff);
                }
                let error = failure.error;
                self.failed = Some(Cooldown { error, retry_at });
            }
        }
    }
}

/// Wakes every waiter, because the one that last polled the login may be gone or idle.
#[derive(Default)]
struct Waiters(Notify);

impl Wake for Waiters {
    fn wake(self: Arc<Self>) {
        self.0.notify_all();
    }
}

/// A client that logs in on demand, at most once at a time.
pub(super) struct Login<T> {
    clock: AnyClock,
    state: Mutex<State<T>>,
    waiters: Arc<Waiters>,
}

impl<T: Clone + Send + 'static> Login<T> {
    pub(super) fn new(clock: AnyClock) -> Self {
        let state = State {
            client: None,
            pending: None,
            failed: None,
            next_backoff: BACKOFF.base,
            releases: 0,
        };
        Self {
            clock,
            state: Mutex::new(state),
            waiters: Arc::default(),
        }
    }

    /// Returns the client and the number of its token. If there is no client, or that number is
    /// `rejected`, calls `log_in` with the old client. During a backoff, returns the error of the
    /// last login instead.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future does not cancel the login. The next caller receives its result.
    pub(super) async fn client<F>(
        &self,
        rejected: Option<u64>,
        log_in: impl Fn(Option<T>) -> F,
    ) -> Result<(T, u64), WireError>
    where
        F: Future<Output = Result<T, LoginFailure>> + Send + 'static,
    {
        // The number of releases when this caller began to wait.
        let mut waiting = None;
        let check = || {
            let state = &mut *self.state.lock();
            loop {
                if let Some(PendingLogin { login, started_at }) = &mut state.pending {
                    let releases_before = *waiting.get_or_insert(state.releases);
                    if releases_before != state.releases {
                        return Some(Err(still_pending(self.clock.now().since(*started_at))));
                    }
                    let waker = Waker::from(self.waiters.clone());
                    let Poll::Ready(result) = login.as_mut().poll(&mut Context::from_waker(&waker))
                    else {
                        return None;
                    };
                    state.finish(result, self.clock.now());
                    // The other waiters need the result too.
                    waker.wake();
                }
                if let Some((client, token)) = &state.client
                    && rejected != Some(*token)
                {
                    return Some(Ok((client.clone(), *token)));
                }
                let now = self.clock.now();
                // A caller that has waited for the failed login does not start another.
                if let Some(Cooldown { error, retry_at }) = &state.failed
                    && (waiting.is_some() || now < *retry_at)
                {
                    return Some(Err(error.clone()));
                }
                let login = log_in(state.client.as_ref().map(|(client, _)| client.clone()));
                state.pending = Some(PendingLogin {
                    login: Box::pin(bounded(self.clock.clone(), login)),
                    started_at: now,
                });
            }
        };
        self.waiters.0.wait_for(check).await
    }

    /// Fails the callers that are waiting for a login, which continues. Returns `true` if there is
    /// one.
    pub(super) fn release_waiters(&self) -> bool {
        let mut state = self.state.lock();
        state.releases += 1;
        self.waiters.0.notify_all();
        state.pending.is_some()
    }
}

async fn bounded<T>(
    clock: AnyClock,
    login: impl Future<Output = Result<T, LoginFailure>>,
) -> Result<T, LoginFailure> {
    let result = timeout(&clock, TIMEOUT, login).await;
    result.unwrap_or_else(|elapsed| {
        let reason = elapsed.to_string();
        Err(LoginFailure::of_login(WireError::Lost { reason }, true))
    })
}

fn still_pending(elapsed: Duration) -> WireError {
    let reason = format!(
        "the login to etcd is still in progress after {elapsed:.1?}: check the member's load and \
         its --bcrypt-cost"
    );
    WireError::NotTaken { reason }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::atomic::{AtomicU64, Ordering};

    use futures_util::future::join_all;

    use super::*;
    use crate::sync::join;
    use crate::testing::{TestRuntime, run};

    const HASHING: Duration = Duration::from_secs(2);

    /// A member whose clients are the numbers of their logins.
    struct Member {
        clock: TestRuntime,
        login: Login<u64>,
        logins: AtomicU64,
    }

    #[derive(Clone, Copy)]
    enum Reaction {
        Accept,
        Reject,
        Unreachable,
        Hang,
    }

    impl Member {
        fn logins(&self) -> u64 {
            self.logins.load(Ordering::Relaxed)
        }

        async fn request(&self, rejected: Option<u64>, reaction: Reaction) -> Result<u64, String> {
            let log_in = |_| {
                let number = self.logins.fetch_add(1, Ordering::Relaxed) + 1;
                let hashing = self.clock.sleep_until(self.clock.now() + HASHING);
                async move {
                    hashing.await;
                    let reason = "no".to_owned();
                    let error = WireError::NotTaken { reason };
                    match reaction {
                        Reaction::Accept => Ok(number),
                        Reaction::Reject => Err(LoginFailure::of_login(error, true)),
                        Reaction::Unreachable => Err(LoginFailure::of_login(error, false)),
                        Reaction::Hang => std::future::pending().await,
                    }
                }
            };
            let client = self.login.client(rejected, log_in).await;
            Ok(client.map_err(|error| error.to_string())?.0)
        }

        /// Repeats a request until it starts a login that fails. Returns the time until that start.
        async fn backoff(&self, rejected: Option<u64>, reaction: Reaction) -> Duration {
            let (logins, started_at) = (self.logins(), self.clock.now());
            loop {
                let error = self.request(rejected, reaction).await.unwrap_err();
                assert!(error.contains("login"), "{error}");
                if self.logins() != logins {
                    return self.clock.now().since(started_at) - HASHING;
                }
                self.clock.sleep(BACKOFF.base).await;
            }
        }
    }

    fn with_member(body: impl AsyncFnOnce(Member)) {
        run(1, |node| {
            body(Member {
                clock: node.test_runtime().clone(),
                login: Login::new(AnyClock::new(node.runtime().clone())),
                logins: AtomicU64::new(0),
            })
        });
    }

    #[test]
    fn concurrent_requests_share_a_login_and_its_error() {
        with_member(async |member| {
            let requests = |rejected, reaction| {
                join_all([(); 10].map(|()| member.request(rejected, reaction)))
            };
            let failed = requests(None, Reaction::Unreachable).await;
            assert!(failed.iter().all(Result::is_err), "{failed:?}");
            assert_eq!(requests(None, Reaction::Accept).await, vec![Ok(2); 10]);
            assert_eq!(requests(Some(1), Reaction::Accept).await, vec![Ok(3); 10]);
            // The rejected token has already been replaced.
            assert_eq!(requests(Some(1), Reaction::Accept).await, vec![Ok(3); 10]);
        });
    }

    #[test]
    fn login_outlives_the_requests_that_wait_for_it() {
        with_member(async |member| {
            let request = || member.request(None, Reaction::Accept);
            for _ in 0..3 {
                let abandoned = timeout(&member.clock, HASHING / 4, request());
                abandoned.await.unwrap_err();
            }
            member.clock.sleep(TIMEOUT * 2).await;
            assert_eq!(request().await, Ok(1));
        });
    }

    #[test]
    fn waiter_that_is_not_polled_does_not_block_others() {
        with_member(async |member| {
            let request = || member.request(None, Reaction::Accept);
            let mut idle = pin!(request());
            let polled = timeout(&member.clock, HASHING / 4, &mut idle);
            polled.await.unwrap_err();
            assert_eq!(request().await, Ok(1));
            assert_eq!(idle.await, Ok(1));
        });
    }

    #[test]
    fn released_waiter_names_the_login_which_continues() {
        with_member(async |member| {
            let release = async {
                member.clock.sleep(HASHING / 4).await;
                assert!(member.login.release_waiters());
            };
            let (released, ()) = join(member.request(None, Reaction::Accept), release).await;
            let error = released.unwrap_err();
            let expected = "login to etcd is still in progress";
            assert!(error.contains(expected), "{error}");
            assert_eq!(member.request(None, Reaction::Accept).await, Ok(1));
            assert!(!member.login.release_waiters());
        });
    }

    #[test]
    fn hung_login_times_out_and_is_replaced() {
        with_member(async |member| {
            let error = member.request(None, Reaction::Hang).await.unwrap_err();
            let expected = "login to etcd failed: timed out after 30s";
            assert!(error.contains(expected), "{error}");
            member.clock.sleep(BACKOFF.base).await;
            assert_eq!(member.request(None, Reaction::Accept).await, Ok(2));
        });
    }

    #[test]
    fn backoff_doubles_up_to_its_maximum_and_resets_after_a_success() {
        with_member(async |member| {
            for millis in [0, 100, 200, 400, 800, 1_600, 3_200, 5_000, 5_000] {
                let backoff = member.backoff(None, Reaction::Reject).await;
                assert_eq!(backoff.as_millis(), millis);
            }
            member.clock.sleep(BACKOFF.cap).await;
            member.request(None, Reaction::Accept).await.unwrap();
            for millis in [0, 100] {
                let backoff = member.backoff(Some(1), Reaction::Reject).await;
                assert_eq!(backoff.as_millis(), millis);
            }
        });
    }

    #[test]
    fn unreachable_member_causes_no_backoff() {
        with_member(async |member| {
            for _ in 0..3 {
                let backoff = member.backoff(None, Reaction::Unreachable).await;
                assert_eq!(backoff, Duration::ZERO);
            }
        });
    }
}
