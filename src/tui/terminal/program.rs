//! Runs an editor or `ssh` on the terminal, as a shell runs a job: in a process group of its own,
//! which is in the foreground. Ctrl-C and Ctrl-Z then reach neither dropscale nor the `ssh` of a
//! running series. That also holds for nano, which suspends its whole group with `SIGSTOP`.

use std::io;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitStatus};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

use nix::sys::signal::{SigSet, SigmaskHow, Signal::SIGTTOU};
use nix::unistd::getpgrp;
use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitOptions, kill_current_process_group, kill_process_group, waitpid,
};
use rustix::stdio::stdin;
use rustix::termios::{tcgetpgrp, tcsetpgrp};

use super::Tty;

/// The program that uses the terminal, for the threads that receive signals.
#[derive(Default)]
pub struct Foreground {
    group: Mutex<Option<Pid>>,
    is_ending: AtomicBool,
}

impl Foreground {
    /// Asks the program to exit with dropscale, because it would otherwise compete with the shell
    /// for the terminal.
    pub fn end(&self) {
        self.is_ending.store(true, Ordering::SeqCst);
        if let Some(group) = *self.group.lock().unwrap_or_else(PoisonError::into_inner) {
            let _ = kill_process_group(group, Signal::TERM);
        }
    }

    pub fn is_ending(&self) -> bool {
        self.is_ending.load(Ordering::SeqCst)
    }

    fn set_group(&self, group: Option<Pid>) {
        *self.group.lock().unwrap_or_else(PoisonError::into_inner) = group;
    }
}

/// Runs a program until it exits. Afterwards, the terminal is in raw mode.
pub fn run(mut command: Command, tty: &Tty) -> io::Result<ExitStatus> {
    let Some(own_group) = Pid::from_raw(getpgrp().as_raw()) else {
        // In a container, this group can lack an ID, and could then never get the terminal back.
        let process = command.spawn().map(|child| Pid::from_child(&child));
        let resume = || kill_current_process_group(Signal::CONT);
        let status = process.and_then(|process| wait_for_exit(process, resume));
        tty.make_raw()?;
        return status;
    };

    let status = command.process_group(0).spawn().and_then(|child| {
        let group = Pid::from_child(&child);
        tty.foreground.set_group(Some(group));
        // The program has stopped if it has used the terminal before it was in the foreground.
        let _ = resume_in_foreground(group);
        wait_for_exit(group, || resume_in_foreground(group))
    });
    tty.foreground.set_group(None);
    take_terminal_back(own_group, tty)?;
    status
}

/// Resumes the program whenever it stops. A shell could only get the terminal from a suspended
/// dropscale, which would neither scale nor finish its series.
fn wait_for_exit(process: Pid, resume: impl Fn() -> Result<(), Errno>) -> io::Result<ExitStatus> {
    loop {
        match waitpid(Some(process), WaitOptions::UNTRACED) {
            Ok(Some((_, status))) if status.stopped() => {
                // If the program was killed meanwhile, the next wait reports that.
                let _ = resume();
            }
            Ok(Some((_, status))) => return Ok(ExitStatus::from_raw(status.as_raw())),
            Ok(None) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

fn resume_in_foreground(group: Pid) -> Result<(), Errno> {
    if tcgetpgrp(stdin()) != Ok(group) {
        // This fails without a controlling terminal, which has no foreground and sends no signals.
        let _ = tcsetpgrp(stdin(), group);
    }
    kill_process_group(group, Signal::CONT)
}

fn take_terminal_back(own_group: Pid, tty: &Tty) -> io::Result<()> {
    // This signal would stop a process that changes the terminal from the background.
    let mask = SigSet::from(SIGTTOU).thread_swap_mask(SigmaskHow::SIG_BLOCK)?;
    // Raw mode comes first, so that a second Ctrl-C is only a key.
    let result = tty.make_raw();
    let _ = tcsetpgrp(stdin(), own_group);
    mask.thread_set_mask()?;
    result
}
