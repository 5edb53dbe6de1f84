//! A real PostgreSQL with few connections, and a pool of them for each droplet that runs.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;

use nix::unistd::{User, geteuid};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::poll;

const POOL_SIZE: usize = 5;

/// What DigitalOcean's smallest database allows. That is enough for four pools.
const MAX_CONNECTIONS: usize = 22;

const PROTOCOL_VERSION: u32 = 3 << 16;

pub struct Database {
    server: Child,
    folder: TempDir,
    /// By the droplet's name. A place is empty if the database has refused its connection.
    pools: Mutex<BTreeMap<String, [Option<UnixStream>; POOL_SIZE]>>,
}

impl Database {
    pub fn start() -> Self {
        // The paths of sockets must be short.
        let folder = tempfile::tempdir_in("/tmp").unwrap();
        let program = |name: &str| {
            let mut command = Command::new(find_programs().join(name));
            command.arg("-D").arg(folder.path()).current_dir(&folder);
            command.stdout(Stdio::null()).stderr(Stdio::null());
            // PostgreSQL refuses to run as root.
            if geteuid().is_root() {
                let user = User::from_name("nobody").unwrap().unwrap().uid.as_raw();
                std::os::unix::fs::chown(&folder, Some(user), None).unwrap();
                command.uid(user);
            }
            command
        };

        let mut creation = program("initdb");
        assert!(creation.args(["-U", "shop", "-A", "trust", "-N"]).status().unwrap().success());
        let server = program("postgres")
            .args(["-h", "", "-N", &MAX_CONNECTIONS.to_string(), "-k"])
            .arg(folder.path())
            .spawn()
            .unwrap();

        let database = Self { server, folder, pools: Mutex::default() };
        poll::until("database", || database.connect().is_some());
        database
    }

    /// Opens a pool for each droplet that has started, and closes those of the droplets that have stopped.
    pub fn follow(&self, running: &BTreeSet<&str>) {
        let mut pools = self.pools.lock().unwrap();
        pools.retain(|name, _| running.contains(name.as_str()));
        for name in running {
            let open = || std::array::from_fn(|_| self.connect());
            pools.entry((*name).to_owned()).or_insert_with(open);
        }
    }

    /// Runs the query of a request, on the next connection of the droplet's pool.
    pub fn query(&self, droplet: &str, request_number: usize) -> Option<()> {
        let mut pools = self.pools.lock().unwrap();
        let place = &mut pools.get_mut(droplet)?[request_number % POOL_SIZE];
        if place.is_none() {
            *place = self.connect();
        }
        let connection = place.as_mut()?;
        connection.write_all(b"Q").ok()?;
        exchange(connection, b"SELECT 1\0")
    }

    fn connect(&self) -> Option<UnixStream> {
        let mut connection = UnixStream::connect(self.folder.path().join(".s.PGSQL.5432")).ok()?;
        let start = [&PROTOCOL_VERSION.to_be_bytes()[..], b"user\0shop\0database\0postgres\0\0"];
        exchange(&mut connection, &start.concat())?;
        Some(connection)
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        // Unlike a kill, this also ends the server's children.
        let _ = kill_process(Pid::from_child(&self.server), Signal::QUIT);
        let _ = self.server.wait();
    }
}

/// Returns the folder in which Debian keeps the server's programs.
fn find_programs() -> PathBuf {
    let versions = fs::read_dir("/usr/lib/postgresql").expect("PostgreSQL is not installed");
    let mut folders = versions.map(|version| version.unwrap().path().join("bin"));
    folders.find(|folder| folder.join("initdb").exists()).unwrap()
}

/// Sends the body of a message, and reads until the server is ready again. Returns `None` after an error.
fn exchange(connection: &mut UnixStream, body: &[u8]) -> Option<()> {
    let length = u32::try_from(body.len() + 4).unwrap();
    connection.write_all(&[&length.to_be_bytes(), body].concat()).ok()?;
    loop {
        let mut head = [0; 5];
        connection.read_exact(&mut head).ok()?;
        let [kind, length @ ..] = head;
        connection.read_exact(&mut vec![0; u32::from_be_bytes(length) as usize - 4]).ok()?;
        match kind {
            b'E' => return None,
            b'Z' => return Some(()),
            _ => {}
        }
    }
}
