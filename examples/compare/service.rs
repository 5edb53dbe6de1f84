//! `auto --watch`, which runs beside the later steps of a case.

use std::fs;

use regex::Regex;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::NamedTempFile;
use tokio::process::{Child, Command};

use crate::{POLL_INTERVAL, Result};

/// Its output goes to files, which never fill up as a pipe does. It is killed when this is dropped.
pub struct Service {
    child: Child,
    documents: NamedTempFile,
    log: NamedTempFile,
}

impl Service {
    pub fn start(program: &mut Command, arguments: &[String]) -> Result<Self> {
        let documents = NamedTempFile::new()?;
        let log = NamedTempFile::new()?;
        let child = program
            .args(["auto", "--watch", "--listen", "127.0.0.1:0"])
            .args(arguments)
            .stdout(documents.reopen()?)
            .stderr(log.reopen()?)
            .spawn()?;
        Ok(Self { child, documents, log })
    }

    /// Returns the document of the first evaluation, which follows the operation that it started.
    /// If the service exits instead, returns whatever it has printed.
    pub async fn wait_for_first_document(&mut self) -> Result<String> {
        loop {
            let has_exited = self.child.try_wait()?.is_some();
            let output = read_so_far(&self.documents)?;
            if has_exited {
                return Ok(output);
            }
            if let Some((first_line, _)) = output.split_once('\n') {
                return Ok(first_line.to_owned());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns "running", or the exit status.
    pub fn status(&mut self) -> Result<String> {
        Ok(match self.child.try_wait()? {
            Some(status) => status.to_string(),
            None => "running".to_owned(),
        })
    }

    pub fn log(&self) -> Result<String> {
        read_so_far(&self.log)
    }

    /// Returns where it listens. The system chooses the port, so only the log knows it. The API's
    /// address can be there too, but only later.
    pub fn url(&self) -> Result<Option<String>> {
        let pattern = Regex::new(r"http://127\.0\.0\.1:[0-9]+")?;
        Ok(pattern.find(&self.log()?).map(|url| url.as_str().to_owned()))
    }

    /// Stops it as systemd does.
    pub async fn stop(&mut self) -> Result<()> {
        if let Some(id) = self.child.id()
            && let Some(pid) = Pid::from_raw(id.try_into()?)
        {
            kill_process(pid, Signal::TERM)?;
        }
        self.child.wait().await?;
        Ok(())
    }
}

/// The file can end in the middle of a character.
fn read_so_far(file: &NamedTempFile) -> Result<String> {
    Ok(String::from_utf8_lossy(&fs::read(file)?).into_owned())
}
