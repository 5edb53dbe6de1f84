//! The input of `run`. A command that misses its input can empty a file on every droplet.

use std::io::{Read, stdin};

use rustix::fs::{FileType, fstat, tell};
use rustix::io::ioctl_fionread;

use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::util::input::LimitedReader;

const MAX_INPUT_MIB: usize = 16;

/// Reads the whole input before any command starts.
pub fn read_input() -> Result<Vec<u8>, Failure> {
    if rustix::termios::isatty(stdin()) {
        return Err(Failure::new(Exit::Usage, "--stdin needs a file or a pipe"));
    }

    let mut input = Vec::new();
    LimitedReader::new(stdin(), MAX_INPUT_MIB, MAX_INPUT_MIB)
        .read_to_end(&mut input)
        .map_err(|error| Failure::new(Exit::Usage, format!("cannot read the input: {error}")))?;
    Ok(input)
}

/// Refuses to run if standard input is an unread file, which suggests a forgotten `--stdin`. Data
/// in a pipe only causes a warning, because it may be meant for the calling script.
pub fn check_unused_input(console: Console) -> Result<(), Failure> {
    const ADVICE: &str = "the command gets no input. Pass it with --stdin, or add </dev/null";
    let Ok(status) = fstat(stdin()) else { return Ok(()) };

    match FileType::from_raw_mode(status.st_mode) {
        FileType::RegularFile => {
            let is_unread = status.st_size > 0 && tell(stdin()) == Ok(0);
            if is_unread {
                let text = format!("nothing was run, because {ADVICE}");
                return Err(Failure::new(Exit::Usage, text));
            }
        }
        FileType::Fifo | FileType::Socket => {
            let has_waiting_bytes = ioctl_fionread(stdin()).is_ok_and(|bytes| bytes > 0);
            if has_waiting_bytes {
                console.warn(ADVICE);
            }
        }
        _ => {}
    }
    Ok(())
}
