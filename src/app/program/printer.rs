//! Writes to the standard streams. For `auto --watch` a thread does it: a terminal that was stopped
//! with Ctrl-S, or a full pipe, must not stop scaling.

use std::io::{self, Write};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;
use std::time::Duration;

use tokio::sync::Notify;

use crate::util::amount::plural;

/// How many messages may wait for a slow reader. Further ones are dropped.
const MAX_WAITING: usize = 256;

/// The longest wait for a reader before the program exits.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stream {
    Out,
    Err,
}

impl Stream {
    /// Writes text, and waits for as long as that takes.
    pub fn write(self, text: &str) -> io::Result<()> {
        let write = |stream: &mut dyn Write| {
            stream.write_all(text.as_bytes()).and_then(|()| stream.flush())
        };
        match self {
            Self::Out => write(&mut io::stdout().lock()),
            Self::Err => write(&mut io::stderr().lock()),
        }
    }
}

enum PrinterMessage {
    Text(Stream, String),
    /// A marker whose sender is dropped once all earlier messages have been written.
    Drain(SyncSender<()>),
}

/// A thread that writes, and its queue.
#[derive(Debug)]
pub struct Printer {
    queue: SyncSender<PrinterMessage>,
    /// The number of skipped messages that are not reported yet.
    lost: AtomicUsize,
    /// Notified when the reader of standard output has closed it.
    pub(crate) closed: Notify,
}

impl Printer {
    /// Starts the thread, which runs until the process ends. Outside tests `write` is
    /// [`Stream::write`].
    pub fn start(
        write: impl Fn(Stream, &str) -> io::Result<()> + Send + 'static,
    ) -> io::Result<&'static Self> {
        let (queue, messages) = sync_channel(MAX_WAITING);
        let printer: &Self =
            Box::leak(Box::new(Self { queue, lost: AtomicUsize::new(0), closed: Notify::new() }));
        thread::Builder::new()
            .name("printer".to_owned())
            .spawn(move || printer.work(messages, write))?;
        Ok(printer)
    }

    fn work(
        &self,
        messages: Receiver<PrinterMessage>,
        write: impl Fn(Stream, &str) -> io::Result<()>,
    ) {
        for message in messages {
            match message {
                PrinterMessage::Text(stream, text) => {
                    self.report_lost(&write);
                    if let Err(error) = write(stream, &text) {
                        self.handle_error(stream, &error);
                    }
                }
                PrinterMessage::Drain(done) => drop(done),
            }
        }
    }

    fn report_lost(&self, write: impl Fn(Stream, &str) -> io::Result<()>) {
        let lost = self.lost.swap(0, Ordering::Relaxed);
        if lost == 0 {
            return;
        }

        let count = plural(lost, "message");
        let report =
            format!("warning: skipped {count}: the output is blocked or cannot be written\n");
        if write(Stream::Err, &report).is_err() {
            self.lost.fetch_add(lost, Ordering::Relaxed);
        }
    }

    fn handle_error(&self, stream: Stream, error: &io::Error) {
        if stream == Stream::Out && error.kind() == io::ErrorKind::BrokenPipe {
            self.closed.notify_one();
        } else {
            self.lose();
        }
    }

    fn lose(&self) {
        self.lost.fetch_add(1, Ordering::Relaxed);
    }

    /// Queues text, or drops it if the queue is full.
    pub fn print(&self, stream: Stream, text: String) {
        if self.queue.try_send(PrinterMessage::Text(stream, text)).is_err() {
            self.lose();
        }
    }

    /// Waits until everything is written, but only briefly.
    pub fn drain(&self) {
        let (done, wait) = sync_channel(0);
        if self.queue.try_send(PrinterMessage::Drain(done)).is_ok() {
            // An error means that everything is written, or that the reader is too slow.
            let _ = wait.recv_timeout(DRAIN_TIMEOUT);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    #[test]
    fn unread_messages_are_skipped_and_counted() {
        let (started, write_started) = channel();
        let (unblock, blocked) = channel::<()>();
        let (to, written) = channel();
        let printer = Printer::start(move |_, text| {
            started.send(()).unwrap();
            // Returns immediately once the sender is dropped.
            let _ = blocked.recv();
            to.send(text.to_owned()).unwrap();
            Ok(())
        });
        let printer = printer.unwrap();
        printer.print(Stream::Out, "first".to_owned());
        write_started.recv().unwrap();
        (0..MAX_WAITING + 10).for_each(|number| printer.print(Stream::Out, number.to_string()));
        drop(unblock);
        let written: Vec<String> = written.iter().take(MAX_WAITING + 2).collect();
        assert_eq!(
            written[..3],
            [
                "first",
                "warning: skipped 10 messages: the output is blocked or cannot be written\n",
                "0"
            ]
        );
        assert_eq!(written.last(), Some(&(MAX_WAITING - 1).to_string()));
    }

    #[tokio::test]
    async fn a_full_disk_is_reported_and_only_a_closed_output_is_the_end() {
        let (to, written) = channel();
        let printer = Printer::start(move |stream, text| {
            to.send((stream, text.to_owned())).unwrap();
            match text {
                "full" => Err(io::ErrorKind::StorageFull.into()),
                "closed" => Err(io::ErrorKind::BrokenPipe.into()),
                _ => Ok(()),
            }
        });
        let printer = printer.unwrap();
        for (stream, text) in
            [(Stream::Err, "closed"), (Stream::Out, "full"), (Stream::Out, "fine")]
        {
            printer.print(stream, text.to_owned());
        }
        let before_last = written.iter().take_while(|(_, text)| text != "fine");
        let reports =
            before_last.filter(|(_, text)| text.starts_with("warning: skipped 1 message:"));
        assert_eq!(reports.count(), 2);
        assert!(futures::FutureExt::now_or_never(printer.closed.notified()).is_none());
        printer.print(Stream::Out, "closed".to_owned());
        printer.closed.notified().await;
    }
}
