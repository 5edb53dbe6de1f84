//! A thread that writes files, so that a slow disk delays nothing else.

use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;
use std::{io, thread};

#[derive(Debug)]
pub struct WriterThread<T>(SyncSender<Message<T>>);

enum Message<T> {
    Write(T),
    /// Requests a signal: the thread drops this sender once it has written all earlier items.
    Flush(SyncSender<()>),
}

impl<T: Send + 'static> WriterThread<T> {
    /// Starts a thread that passes each item to `write`. At most `capacity` items wait for it.
    pub fn start(
        name: &str,
        capacity: usize,
        mut write: impl FnMut(T) + Send + 'static,
    ) -> io::Result<Self> {
        let (sender, messages) = sync_channel(capacity);
        thread::Builder::new().name(name.to_owned()).spawn(move || {
            for message in messages {
                match message {
                    Message::Write(item) => write(item),
                    Message::Flush(done) => drop(done),
                }
            }
        })?;
        Ok(Self(sender))
    }

    /// Queues an item without blocking. Returns false if it is lost, because the queue is full.
    pub fn send(&self, item: T) -> bool {
        self.0.try_send(Message::Write(item)).is_ok()
    }

    /// Waits for room in the queue. Returns false if the thread has ended.
    pub fn send_or_wait(&self, item: T) -> bool {
        self.0.send(Message::Write(item)).is_ok()
    }

    /// Waits until all items are written, however long that takes.
    pub fn finish(&self) {
        let (done, wait) = sync_channel(1);
        if self.0.send(Message::Flush(done)).is_ok() {
            let _ = wait.recv();
        }
    }

    /// Waits up to `longest` until all items are written.
    pub fn flush(&self, longest: Duration) {
        let (done, wait) = sync_channel(1);
        if self.0.try_send(Message::Flush(done)).is_ok() {
            let _ = wait.recv_timeout(longest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_queue_loses_nothing_if_the_sender_waits() {
        let (written, items) = std::sync::mpsc::channel();
        let thread =
            WriterThread::start("test", 1, move |item| written.send(item).unwrap()).unwrap();

        assert!((0..200).all(|item| thread.send_or_wait(item)));
        thread.finish();
        assert!(items.try_iter().eq(0..200));
    }
}
