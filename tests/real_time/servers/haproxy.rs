//! A real `haproxy` before an HTTP server for each simulated droplet, all on loopback. Its counters
//! are the API's metrics, and clients count what they get.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use dropscale::cloud::Clock;
use dropscale::simulator::{SharedWorld, Traffic, World};
use jiff::Timestamp;

use super::postgres::Database;

const SERVERS: usize = 16;
const HANG: Duration = Duration::from_millis(50);
const MOST_REQUESTS: usize = 20_000;

/// How long the servers work on the request of each client, in milliseconds. The slow ones are
/// always in flight.
const CLIENTS: [u64; 7] = [15, 15, 15, 15, 600, 700, 800];

/// A clock that follows the system's, but waits for the clients. So each second has 200 requests,
/// however busy the machine is.
#[derive(Debug)]
pub struct TrafficClock(Mutex<Timestamp>);

impl TrafficClock {
    const PER_REQUEST: Duration = Duration::from_millis(5);

    pub fn new() -> Arc<Self> {
        Arc::new(Self(Mutex::new(Timestamp::now())))
    }

    fn count_request(&self) {
        let mut now = self.0.lock().unwrap();
        *now = Timestamp::now().min(*now + Self::PER_REQUEST);
    }
}

impl Clock for TrafficClock {
    fn now(&self) -> Timestamp {
        *self.0.lock().unwrap()
    }
}

/// The droplet behind a server.
#[derive(Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
struct Backend {
    name: String,
    image: String,
    is_on: bool,
    is_member: bool,
    is_broken: bool,
    has_bad_update: bool,
    /// Of a hundred requests, how many the simulated processors have no time for.
    dropped_percent: f64,
}

struct Shared {
    folder: PathBuf,
    /// By the droplet's id. Each one keeps its position.
    backends: Mutex<BTreeMap<u64, Backend>>,
    is_over: AtomicBool,
    is_update_bad: AtomicBool,
    do_late_droplets_hang: AtomicBool,
    database: OnceLock<Weak<Database>>,
}

pub struct Proxy {
    child: Child,
    shared: Arc<Shared>,
    servers: Vec<SocketAddr>,
    clients: Vec<JoinHandle<Vec<Option<u16>>>>,
}

impl Proxy {
    /// A server cuts its requests while its droplet is off, or has a file `down` in its subfolder.
    /// With the snapshot `faulty`, every fifth response is an error, and with a flaw, every one.
    /// The snapshot `late` hangs and never answers, as soon as two of its droplets serve.
    /// If the scenario's traffic overloads the droplet, the excess fails.
    pub fn start(world: &SharedWorld, clock: &Arc<TrafficClock>, folder: &Path) -> Self {
        let shared = Arc::new(Shared {
            folder: folder.to_owned(),
            backends: Mutex::default(),
            is_over: AtomicBool::new(false),
            is_update_bad: AtomicBool::new(false),
            do_late_droplets_hang: AtomicBool::new(false),
            database: OnceLock::new(),
        });
        let servers: Vec<SocketAddr> =
            (0..SERVERS).map(|position| shared.serve(position)).collect();
        let mut config = format!(
            "global\nmaxconn 100\nstats socket {}/admin level admin\nlisten web\nmode http\nbind \
             fd@0\nbalance roundrobin\nretries 0\ntimeout connect 5m\ntimeout client \
             5m\ntimeout server 5m\n",
            folder.display()
        );
        for (position, address) in servers.iter().enumerate() {
            writeln!(config, "server s{position} {address} disabled").unwrap();
        }
        std::fs::write(folder.join("haproxy.cfg"), config).unwrap();
        let front = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = front.local_addr().unwrap();
        let child = Command::new(super::find_server("haproxy"))
            .arg("-f")
            .arg(folder.join("haproxy.cfg"))
            .stdin(OwnedFd::from(front))
            .spawn()
            .unwrap();
        let mut proxy = Self { child, shared: Arc::clone(&shared), servers, clients: Vec::new() };
        assert_eq!(request(address, 0), Some(503), "it runs, and has no server yet");
        world.with(|world| shared.connect(world));
        proxy.clients.extend(CLIENTS.map(|work_ms| {
            let (shared, world, clock) = (Arc::clone(&shared), world.clone(), Arc::clone(clock));
            thread::spawn(move || {
                (0..MOST_REQUESTS)
                    .take_while(|_| !shared.is_over.load(Relaxed))
                    .map(|_| request(address, work_ms))
                    .inspect(|_| {
                        clock.count_request();
                        // The world only takes its samples when it is used.
                        world.with(|_| ());
                    })
                    .collect()
            })
        }));
        proxy
    }

    /// Chooses the update that each droplet gets while it is outside the load balancer. With a bad
    /// one, it passes its health check, and fails every request.
    pub fn set_update(&self, is_bad: bool) {
        self.shared.is_update_bad.store(is_bad, Relaxed);
    }

    /// Lets each request need a connection to this database. The caller keeps it, so that it ends with
    /// the test.
    pub fn use_database(&self, database: &Arc<Database>, world: &SharedWorld) {
        world.with(|world| {
            self.shared.connect_pools(database);
            self.shared.database.set(Arc::downgrade(database)).unwrap();
            self.shared.follow(world);
        });
    }

    /// Returns how many requests have succeeded so far, and how many have got a server error.
    pub fn responses(&self) -> (f64, f64) {
        let [good, _, server_errors] = self.shared.counters();
        // The first request has checked that the proxy runs, without a server.
        (good, server_errors - 1.0)
    }

    /// Stops the clients, and returns how many requests they made, and how many of them failed.
    pub fn count(mut self) -> (usize, usize) {
        self.shared.is_over.store(true, Relaxed);
        let all: Vec<Option<u16>> =
            self.clients.drain(..).flat_map(|client| client.join().unwrap()).collect();
        (all.len(), all.iter().filter(|status| **status != Some(200)).count())
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.shared.is_over.store(true, Relaxed);
        self.servers.iter().for_each(|server| drop(TcpStream::connect(server)));
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn request(address: SocketAddr, work_ms: u64) -> Option<u16> {
    let (mut stream, mut response) = (TcpStream::connect(address).ok()?, String::new());
    stream.write_all(format!("GET /{work_ms} HTTP/1.0\r\n\r\n").as_bytes()).ok()?;
    stream.read_to_string(&mut response).ok()?;
    response.split(' ').nth(1)?.parse().ok()
}

impl Shared {
    fn serve(self: &Arc<Self>, position: usize) -> SocketAddr {
        let (listener, shared) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::clone(self));
        let address = listener.local_addr().unwrap();
        thread::spawn(move || {
            for (number, stream) in listener.incoming().flatten().enumerate() {
                // Only the proxy's end connects without a request.
                if shared.is_over.load(Relaxed)
                    && stream.peek(&mut [0]).is_ok_and(|bytes| bytes == 0)
                {
                    return;
                }
                let shared = Arc::clone(&shared);
                thread::spawn(move || shared.respond(stream, position, number));
            }
        });
        address
    }

    fn respond(&self, mut stream: TcpStream, position: usize, number: usize) -> Option<()> {
        let head: Vec<String> = BufReader::new(&stream)
            .lines()
            .map_while(Result::ok)
            .take_while(|line| !line.is_empty())
            .collect();
        thread::sleep(Duration::from_millis(head.first()?.split([' ', '/']).nth(2)?.parse().ok()?));
        let backend = self.backends.lock().unwrap().values().nth(position).cloned();
        let backend = backend.filter(|backend| {
            backend.is_on && !self.folder.join(&backend.name).join("down").exists()
        })?;
        if backend.image == "late" && self.do_late_droplets_hang.load(Relaxed) {
            // Without a response, the proxy sends its own error.
            thread::sleep(HANG);
            return None;
        }
        let is_dropped = ((number * 37 % 100 + 1) as f64) <= backend.dropped_percent;
        let is_faulty = backend.image == "faulty" && number.is_multiple_of(5);
        let lacks_connection =
            self.database().is_some_and(|it| it.query(&backend.name, number).is_none());
        let fails = backend.is_broken
            || backend.has_bad_update
            || is_faulty
            || is_dropped
            || lacks_connection;
        let status = if fails { 500 } else { 200 };
        stream
            .write_all(format!("HTTP/1.0 {status} -\r\nContent-Length: 0\r\n\r\n").as_bytes())
            .ok()
    }

    fn database(&self) -> Option<Arc<Database>> {
        self.database.get()?.upgrade()
    }

    fn connect_pools(&self, database: &Database) {
        let backends = self.backends.lock().unwrap();
        let running = backends.values().filter(|backend| backend.is_on);
        database.follow(&running.map(|backend| backend.name.as_str()).collect());
    }

    fn ask(&self, command: &str) -> String {
        let (mut socket, mut answer) =
            (UnixStream::connect(self.folder.join("admin")).unwrap(), String::new());
        socket.write_all(format!("{command}\n").as_bytes()).unwrap();
        socket.read_to_string(&mut answer).unwrap();
        answer
    }

    /// The responses so far with a status of 2xx, 4xx and 5xx.
    fn counters(&self) -> [f64; 3] {
        let table = self.ask("show stat");
        let rows: Vec<&str> = table.lines().collect();
        let frontend: BTreeMap<&str, &str> = rows[0].split(',').zip(rows[1].split(',')).collect();
        ["hrsp_2xx", "hrsp_4xx", "hrsp_5xx"].map(|column| frontend[column].parse().unwrap())
    }

    /// Lets the proxy follow the simulated load balancer, and report to it.
    fn connect(self: &Arc<Self>, world: &mut World) {
        self.follow(world);
        let (follower, meter, mut before) = (Arc::clone(self), Arc::clone(self), self.counters());
        world.after_each_call(move |_, world| follower.follow(world));
        world.measure_traffic(move |_| {
            let now = if meter.is_over.load(Relaxed) { before } else { meter.counters() };
            let [good, client, server] = [0, 1, 2].map(|class| now[class] - before[class]);
            before = now;
            Traffic {
                requests_per_second: good + client + server,
                responses_per_second: good,
                client_errors_per_second: client,
                p95_s: 0.02,
            }
        });
    }

    fn follow(&self, world: &World) {
        let mut backends = self.backends.lock().unwrap();
        for droplet in world.droplets() {
            let (name, image) = (droplet.name.clone(), world.droplet_image(droplet).name);
            backends.entry(droplet.id).or_insert(Backend { name, image, ..Backend::default() });
        }
        for (position, (id, backend)) in backends.iter_mut().enumerate() {
            backend.is_on =
                world.droplet(*id).is_ok_and(|droplet| droplet.is_ready(world.now_ms()));
            backend.is_broken = world.droplet(*id).is_ok_and(|droplet| droplet.answers_errors);
            if !world.balancers()[0].members.contains_key(id) {
                backend.has_bad_update = self.is_update_bad.load(Relaxed);
            }
            let demand = world.droplet(*id).map_or(0.0, |droplet| droplet.machine.demand());
            backend.dropped_percent = 100.0 - 100.0 / demand.max(1.0);
            let is_member =
                world.balancers()[0].members.get(id).is_some_and(|member| member.healthy);
            if std::mem::replace(&mut backend.is_member, is_member) != is_member {
                self.ask(&format!(
                    "set server web/s{position} state {}",
                    if is_member { "ready" } else { "maint" }
                ));
            }
        }
        let late = backends.values().filter(|it| it.image == "late" && it.is_member);
        self.do_late_droplets_hang.fetch_or(late.count() >= 2, Relaxed);
        drop(backends);

        if let Some(database) = self.database() {
            self.connect_pools(&database);
        }
    }
}
