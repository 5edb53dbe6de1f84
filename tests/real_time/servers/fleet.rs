//! A simulated cluster whose droplets have SSH servers. A configuration of `ssh` sends every
//! address to a local port, and each connection to it gets its own `sshd`.

use std::fmt::Write as _;
use std::io::{self, BufRead, BufReader};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Instant;
use std::{fs, thread};

use rustix::fs::{Mode, OFlags};
use tempfile::TempDir;

use super::find_server;
use crate::commands::program;
use crate::poll;
use crate::simulated_api::{Api, scenario};
use crate::tui::terminal::pty::Pty;

/// The server of droplets that are created later.
pub const LATER: &str = "later";

/// A connection to the server of a droplet.
struct Connection {
    droplet: String,
    stream: TcpStream,
    /// `None` if the droplet hangs.
    sshd: Option<Child>,
}

#[derive(Default)]
struct Connections {
    all: Vec<Connection>,
    most_hanging: usize,
}

pub struct Fleet {
    pub api: Api,
    folder: TempDir,
    ports: Vec<u16>,
    /// `None` once the servers have to stop.
    connections: Arc<Mutex<Option<Connections>>>,
}

impl Fleet {
    pub fn start(clones: u32) -> Self {
        let mut scenario = scenario(clones, 0.25);
        scenario.load_balancer.tag = Some("web".to_owned());
        Self::of(&scenario)
    }

    pub fn of(scenario: &dropscale::simulator::Scenario) -> Self {
        Self::serving(Api::of(scenario))
    }

    pub fn serving(api: Api) -> Self {
        // Fails on the thread of the test, and not only at the first connection.
        find_server("sshd");
        // As root, `sshd` needs the folder that its service creates.
        if rustix::process::geteuid().is_root() {
            fs::create_dir_all("/run/sshd").unwrap();
        }
        // The paths of sockets must be short.
        let folder = tempfile::tempdir_in("/tmp").unwrap();
        let connections = Arc::new(Mutex::new(Some(Connections::default())));
        let mut fleet = Self { api, folder, ports: Vec::new(), connections };
        fleet.create_key("key");
        fleet.create_key("host_key");
        let mut hosts = String::new();
        for name in fleet.api.droplets().into_iter().collect::<std::collections::BTreeSet<_>>() {
            let port = fleet.serve(&name);
            writeln!(hosts, "Host {}\nPort {port}", fleet.addresses(&name)).unwrap();
        }
        let (port, root) = (fleet.serve(LATER), fleet.folder.path().display());
        let all = format!(
            "Host bastion\nStrictHostKeyChecking accept-new\nHost *\nHostName 127.0.0.1\nPort \
             {port}\nIdentityFile {root}/key\nUserKnownHostsFile \
             {root}/known_hosts\nKexAlgorithms curve25519-sha256\n"
        );
        fleet.write("ssh_config", &(hosts + &all));
        // `ssh` ignores `HOME` when it looks for its configuration.
        fleet.write_program("ssh", &format!("exec /usr/bin/ssh -F {root}/ssh_config \"$@\""));
        let user = Self::user();
        let timing = "poll = '1s', lock_settle = '10ms', step_poll = '100ms', metrics_step = \
                      '1s', metrics_window = '4s'";
        let config = format!(
            "ssh_user = '{user}'\n[clusters.web]\nmax = 30\nlogs.files = ['~/*.log']\ntiming = {{ \
             {timing} }}"
        );
        fleet.write("config.toml", &config);
        fleet
    }

    pub fn user() -> String {
        nix::unistd::User::from_uid(nix::unistd::geteuid()).unwrap().unwrap().name
    }

    /// Starts the server of a droplet, which has its own home folder. Returns its port.
    fn serve(&mut self, name: &str) -> u16 {
        let (home, root) = (self.path(name), self.folder.path().display());
        fs::create_dir(&home).unwrap();
        fs::copy(self.path("key.pub"), home.join("keys")).unwrap();
        let config = format!(
            "HostKey {root}/host_key\nAuthorizedKeysFile {root}/{name}/keys\nStrictModes \
             no\nAuthenticationMethods publickey\nSetEnv DROPLET={name} HOME={root}/{name} \
             DROPSCALE_LOG_ROOT={root}/{name}/log PATH={root}/{name}:/usr/bin:/bin\n"
        );
        fs::write(home.join("sshd_config"), config).unwrap();
        fs::write(home.join("app.log"), "").unwrap();
        // It has finished with warnings.
        self.write_program(&format!("{name}/cloud-init"), "exit 2");
        // A survey must neither search this machine's disk nor send requests to its servers.
        for program in ["stdbuf", "curl", "redis-cli", "docker"] {
            self.write_program(&format!("{name}/{program}"), "exit 0");
        }
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (port, connections, name) =
            (listener.local_addr().unwrap().port(), self.connections.clone(), name.to_owned());
        thread::spawn(move || {
            for stream in listener.incoming() {
                let Some(connections) = &mut *connections.lock().unwrap() else { return };
                connections.accept(&name, &home, stream.unwrap());
            }
        });
        self.ports.push(port);
        port
    }

    pub fn path(&self, file: &str) -> PathBuf {
        self.folder.path().join(file)
    }

    pub fn write(&self, file: &str, text: &str) {
        fs::write(self.path(file), text).unwrap();
    }

    pub fn write_program(&self, file: &str, script: &str) {
        self.write(file, &format!("#!/bin/sh\n{script}\n"));
        fs::set_permissions(self.path(file), fs::Permissions::from_mode(0o700)).unwrap();
    }

    pub fn create_key(&self, file: &str) {
        let _ = fs::remove_file(self.path(file));
        let mut keygen = Command::new("ssh-keygen");
        assert!(
            keygen
                .args(["-q", "-t", "ed25519", "-N", "", "-f"])
                .arg(self.path(file))
                .status()
                .unwrap()
                .success()
        );
    }

    pub fn addresses(&self, name: &str) -> String {
        let id = self.api.id(name);
        let addresses = self.api.world.with(|world| world.droplet(id).unwrap().addresses());
        addresses.into_iter().map(|(ip, _)| ip).collect::<Vec<_>>().join(" ")
    }

    /// Adds a setting for one droplet to the configuration of `ssh`.
    pub fn configure(&self, name: &str, setting: &str) {
        let rest = fs::read_to_string(self.path("ssh_config")).unwrap();
        self.write("ssh_config", &format!("Host {}\n{setting}\n{rest}", self.addresses(name)));
    }

    /// Lets a droplet accept connections without answering.
    pub fn hang(&self, name: &str) {
        self.write(&format!("{name}/hangs"), "");
        self.configure(name, "ConnectTimeout 2");
    }

    pub fn refuse_key(&self, name: &str) {
        self.write(&format!("{name}/keys"), "");
    }

    /// Lets the next connection to a droplet find no key.
    pub fn refuse_once(&self, name: &str) {
        self.write(&format!("{name}/refuses_once"), "");
    }

    /// Creates a named pipe, and returns its path.
    pub fn pipe(&self, file: &str) -> PathBuf {
        assert!(Command::new("mkfifo").arg(self.path(file)).status().unwrap().success());
        self.path(file)
    }

    /// Puts these options before the key. The scripts that they name in `/usr/local/bin` are
    /// installed elsewhere.
    pub fn restrict_key(&self, name: &str, options: &str) {
        self.write("dropscale-probe", include_str!("../../../assets/probe.sh"));
        self.write("dropscale-dispatch", include_str!("../../../assets/dispatch.sh"));
        let options = options.replace("/usr/local/bin/", self.path("").to_str().unwrap());
        self.write(
            &format!("{name}/keys"),
            &(options + &fs::read_to_string(self.path("key.pub")).unwrap()),
        );
    }

    fn with_connections<T>(&self, read: impl FnOnce(&Connections) -> T) -> T {
        read(self.connections.lock().unwrap().as_ref().unwrap())
    }

    pub fn disconnect(&self, name: &str) {
        self.with_connections(|connections| {
            for connection in connections.all.iter().filter(|connection| connection.droplet == name)
            {
                let _ = connection.stream.shutdown(Shutdown::Both);
            }
        });
    }

    pub fn count_connections(&self, name: &str) -> usize {
        self.with_connections(|connections| {
            connections.all.iter().filter(|it| it.droplet == name).count()
        })
    }

    pub fn most_hanging_connections(&self) -> usize {
        self.with_connections(|connections| connections.most_hanging)
    }

    pub fn command(&self, arguments: &[&str]) -> Command {
        let root = self.folder.path();
        let mut command =
            program(root, &self.api.url, &["--config", self.path("config.toml").to_str().unwrap()]);
        if !arguments.contains(&"-o") {
            command.args(["-o", "text"]);
        }
        command
            .args(arguments)
            .env("XDG_RUNTIME_DIR", root)
            .env("PATH", format!("{}:/usr/bin:/bin", root.display()));
        command
    }

    /// Returns the exit code, the standard output and the standard error of the program.
    pub fn run(&self, arguments: &[&str]) -> (i32, String, String) {
        let output = self.command(arguments).output().unwrap();
        let [out, err] =
            [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        (output.status.code().unwrap(), out, err)
    }

    pub fn spawn(&self, arguments: &[&str]) -> Running {
        Running::start(self.command(arguments))
    }

    pub fn in_terminal(&self, arguments: &[&str]) -> Pty {
        Pty::run(&mut self.command(arguments), (120, 36))
    }
}

impl Connections {
    fn accept(&mut self, name: &str, home: &Path, stream: TcpStream) {
        let socket = || OwnedFd::from(stream.try_clone().unwrap());
        let sshd = (!home.join("hangs").exists()).then(|| {
            let mut sshd = Command::new(find_server("sshd"));
            sshd.args(["-i", "-e", "-f"]).arg(home.join("sshd_config"));
            if fs::remove_file(home.join("refuses_once")).is_ok() {
                sshd.args(["-o", "AuthorizedKeysFile=none"]);
            }
            sshd.stdin(socket()).stdout(socket()).stderr(Stdio::null()).spawn().unwrap()
        });
        self.all.push(Connection { droplet: name.to_owned(), stream, sshd });
        let is_open = |mut stream: &TcpStream| {
            stream.set_nonblocking(true).unwrap();
            io::copy(&mut stream, &mut io::sink())
                .is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
        };
        let hanging = self
            .all
            .iter()
            .filter(|connection| connection.sshd.is_none() && is_open(&connection.stream));
        self.most_hanging = self.most_hanging.max(hanging.count());
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        for connection in self.connections.lock().unwrap().take().unwrap().all {
            let _ = connection.stream.shutdown(Shutdown::Both);
            let _ = connection.sshd.map(|mut sshd| sshd.kill().and_then(|()| sshd.wait()));
        }
        for port in &self.ports {
            let _ = TcpStream::connect(("127.0.0.1", *port));
        }
    }
}

/// The program and both of its outputs. Dropping this kills it.
pub struct Running {
    pub child: Child,
    lines: mpsc::Receiver<String>,
    pub seen: Vec<String>,
}

impl Running {
    pub fn start(mut command: Command) -> Self {
        let (reader, writer) = io::pipe().unwrap();
        let child = command.stdout(writer.try_clone().unwrap()).stderr(writer).spawn().unwrap();
        let (sender, lines) = mpsc::channel();
        thread::spawn(move || {
            BufReader::new(reader).lines().try_for_each(|line| sender.send(line.unwrap()))
        });
        Self { child, lines, seen: Vec::new() }
    }

    /// Waits until it has printed a text.
    #[track_caller]
    pub fn expect(&mut self, text: &str) {
        let deadline = Instant::now() + poll::PATIENCE;
        let mut is_found = self.seen.iter().any(|line| line.contains(text));
        while !is_found {
            let line = deadline
                .checked_duration_since(Instant::now())
                .and_then(|left| self.lines.recv_timeout(left).ok());
            let Some(line) = line else {
                panic!("no {text:?} after {:#?}", self.seen.rchunks(20).next())
            };
            is_found = line.contains(text);
            self.seen.push(line);
        }
    }

    /// Waits until a command on a droplet reads a named pipe. That command runs until the result is
    /// dropped.
    #[track_caller]
    pub fn wait_for_reader(&mut self, pipe: &Path) -> OwnedFd {
        let mut writer = None;
        poll::until("reader of the pipe", || {
            writer = rustix::fs::open(
                pipe,
                OFlags::WRONLY | OFlags::NONBLOCK | OFlags::CLOEXEC,
                Mode::empty(),
            )
            .ok();
            self.seen.extend(self.lines.try_iter());
            assert!(
                writer.is_some() || self.child.try_wait().unwrap().is_none(),
                "it has ended: {:#?}",
                self.seen
            );
            writer.is_some()
        });
        writer.unwrap()
    }

    /// Kills it, and returns all that it has printed.
    pub fn stop(mut self) -> String {
        let _ = self.child.kill();
        self.seen.extend(self.lines.iter());
        self.seen.join("\n")
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}
