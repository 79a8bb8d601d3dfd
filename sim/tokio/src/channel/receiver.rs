//! Receivers that report their messages, so that a report can show one that a dropped future had taken.

use std::fmt;
use std::future::poll_fn;
use std::task::{Context, Poll};

use steadfast_sim::__private::tokio::Inbox;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TryRecvError;

/// Defines the wrapper of the receiver `mpsc::$name`. Both have these methods, but no common trait.
macro_rules! receiver {
    ($name:ident) => {
        #[doc = concat!("See [`mpsc::", stringify!($name), "`].")]
        pub struct $name<T> {
            receiver: mpsc::$name<T>,
            inbox: Inbox,
        }

        #[expect(
            missing_docs,
            clippy::missing_errors_doc,
            reason = "each method is tokio's"
        )]
        impl<T> $name<T> {
            pub(super) fn new(receiver: mpsc::$name<T>) -> Self {
                let inbox = Inbox::default();
                Self { receiver, inbox }
            }

            pub async fn recv(&mut self) -> Option<T> {
                poll_fn(|context| self.poll_recv(context)).await
            }

            pub async fn recv_many(&mut self, buffer: &mut Vec<T>, limit: usize) -> usize {
                poll_fn(|context| self.poll_recv_many(context, buffer, limit)).await
            }

            pub fn poll_recv(&mut self, context: &mut Context<'_>) -> Poll<Option<T>> {
                let polled = self.receiver.poll_recv(context);
                let has_message = matches!(polled, Poll::Ready(Some(_)));
                self.inbox.on_receive(usize::from(has_message));
                polled
            }

            pub fn poll_recv_many(
                &mut self,
                context: &mut Context<'_>,
                buffer: &mut Vec<T>,
                limit: usize,
            ) -> Poll<usize> {
                let before = buffer.len();
                let polled = self.receiver.poll_recv_many(context, buffer, limit);
                self.inbox.on_receive(buffer.len() - before);
                polled
            }

            pub fn try_recv(&mut self) -> Result<T, TryRecvError> {
                let result = self.receiver.try_recv();
                self.inbox.on_receive(usize::from(result.is_ok()));
                result
            }

            #[track_caller]
            pub fn blocking_recv(&mut self) -> Option<T> {
                self.receiver.blocking_recv()
            }

            #[track_caller]
            pub fn blocking_recv_many(&mut self, buffer: &mut Vec<T>, limit: usize) -> usize {
                self.receiver.blocking_recv_many(buffer, limit)
            }

            pub fn close(&mut self) {
                self.receiver.close();
            }

            pub fn is_closed(&self) -> bool {
                self.receiver.is_closed()
            }

            pub fn is_empty(&self) -> bool {
                self.receiver.is_empty()
            }

            pub fn len(&self) -> usize {
                self.receiver.len()
            }

            pub fn sender_strong_count(&self) -> usize {
                self.receiver.sender_strong_count()
            }

            pub fn sender_weak_count(&self) -> usize {
                self.receiver.sender_weak_count()
            }
        }

        impl<T> fmt::Debug for $name<T> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.receiver.fmt(f)
            }
        }
    };
}

receiver!(Receiver);
receiver!(UnboundedReceiver);

#[expect(missing_docs, reason = "each method is tokio's")]
impl<T> Receiver<T> {
    pub fn capacity(&self) -> usize {
        self.receiver.capacity()
    }

    pub fn max_capacity(&self) -> usize {
        self.receiver.max_capacity()
    }
}
