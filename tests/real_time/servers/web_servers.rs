//! A real `haproxy` before two nginx, an Apache and a Caddy, which write the logs of four droplets.
//! The headers of a request choose its droplet, and what the application behind it does.

use std::fmt::Write as _;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command};
use std::{fs, thread};

use jiff::Timestamp;

use super::find_server;
use super::fleet::Fleet;
use crate::{poll, reserved_port};

pub const DROPLETS: [&str; 4] = ["base", "web001", "web002", "web003"];
const ACCESS_LOGS: [&str; 5] = [
    "base/log/nginx/access.log",
    // The site has its own log there, and the stock one only has the health checks.
    "web001/log/nginx/access.log",
    "web001/log/nginx/shop.example.log",
    "web002/log/apache2/access.log",
    "web003/log/caddy/access.json",
];

pub struct WebServers<'a> {
    fleet: &'a Fleet,
    processes: Vec<Child>,
    sent: usize,
}

impl<'a> WebServers<'a> {
    pub fn start(fleet: &'a Fleet) -> Self {
        for log in ACCESS_LOGS {
            fs::create_dir_all(fleet.path(log).parent().unwrap()).unwrap();
            fleet.write(log, "");
        }
        let application = start_application();
        let mut servers = Self { fleet, processes: Vec::new(), sent: 0 };
        let addresses = [
            servers.start_nginx("base", application),
            servers.start_nginx("web001", application),
            servers.start_apache("web002", application),
            servers.start_caddy("web003", application),
        ];
        servers.start_haproxy(&addresses);
        servers
    }

    /// Sends requests. The application answers with the status `action`, or else hangs or crashes.
    pub fn send(&mut self, count: usize, droplet: &str, request: &str, agent: &str, action: &str) {
        let text = format!(
            "{request} HTTP/1.1\r\nHost: {droplet}\r\nUser-Agent: {agent}\r\nAction: {action}\r\n\
             Content-Length: 0\r\nConnection: close\r\n\r\n"
        );
        let status = match action {
            "hang" => "504",
            "crash" => "502",
            status => status,
        };
        for _ in 0..count {
            let mut stream = UnixStream::connect(self.fleet.path("front")).unwrap();
            stream.write_all(text.as_bytes()).unwrap();
            let response = io::read_to_string(stream).unwrap();
            assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{response}");
        }
        self.sent += count;
    }

    /// Waits until the logs have all requests, and a health check.
    pub fn wait_for_logs(&self) {
        poll::until("complete logs", || {
            let logs = ACCESS_LOGS.map(|log| fs::read_to_string(self.fleet.path(log)).unwrap());
            let all = logs.concat();
            all.matches("HTTP/1.1").count() == self.sent && all.contains("GET / HTTP/1.0")
        });
    }

    /// Waits until a log has a health check from a later second than all requests so far.
    pub fn wait_for_later_check(&self, log: &str) {
        let started_s = Timestamp::now().as_second();
        poll::until("later health check", || {
            let modified = fs::metadata(self.fleet.path(log)).unwrap().modified().unwrap();
            Timestamp::try_from(modified).unwrap().as_second() > started_s
        });
    }

    pub fn clear_access_logs(&mut self) {
        self.sent = 0;
        for log in ACCESS_LOGS {
            self.fleet.write(log, "");
        }
    }

    /// Lets `logrotate` rotate an access log, with further directives.
    pub fn rotate(&self, log: &str, directives: &str) {
        let log = self.fleet.path(log).display().to_string();
        let config = format!("{log} {{\nrotate 5\ncopytruncate\n{directives}\n}}\n");
        self.fleet.write("logrotate.conf", &config);
        let config = self.fleet.path("logrotate.conf");
        fs::set_permissions(&config, fs::Permissions::from_mode(0o600)).unwrap();

        let mut logrotate = Command::new(find_server("logrotate"));
        logrotate.args(["--force", "--state"]).arg(self.fleet.path("logrotate.state")).arg(config);
        assert!(logrotate.status().unwrap().success());
    }

    fn start_nginx(&mut self, droplet: &str, application: SocketAddr) -> String {
        let home = self.fleet.path(droplet).display().to_string();
        let folders = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|kind| format!("{kind}_temp_path {home}/{kind};"))
            .concat();
        let config = format!(
            "daemon off; master_process off; pid {home}/pid; error_log {home}/log/nginx/error.log;
             events {{}}
             http {{
               {folders} access_log {home}/log/nginx/access.log;
               server {{ listen unix:{home}/http; location / {{ proxy_pass http://{application}; }} }}
               server {{
                 listen unix:{home}/http; server_name web001;
                 access_log {home}/log/nginx/shop.example.log;
                 location / {{ proxy_pass http://{application}; }}
               }}
             }}"
        );
        self.run("nginx", &["-c"], &config);
        let socket = format!("{home}/http");
        self.wait_until_listening(|| UnixStream::connect(&socket).is_ok());
        socket
    }

    fn start_apache(&mut self, droplet: &str, application: SocketAddr) -> String {
        let home = self.fleet.path(droplet).display().to_string();
        let address = reserved_port::reserve();
        let modules = ["mpm_event", "authz_core", "proxy", "proxy_http"]
            .map(|name| {
                format!("LoadModule {name}_module /usr/lib/apache2/modules/mod_{name}.so\n")
            })
            .concat();
        let config = format!(
            r#"{modules}ServerRoot {home}
            ServerName shop.example
            Listen {address}
            User #65534
            Group #65534
            PidFile pid
            DefaultRuntimeDir .
            ErrorLog log/apache2/error.log
            CustomLog log/apache2/access.log "%h %l %u %t \"%r\" %>s %O \"%{{Referer}}i\" \"%{{User-Agent}}i\""
            ProxyPass / http://{application}/
            "#
        );
        self.run("apache2", &["-X", "-f"], &config);
        self.wait_until_listening(|| TcpStream::connect(address).is_ok());
        address.to_string()
    }

    fn start_caddy(&mut self, droplet: &str, application: SocketAddr) -> String {
        let home = self.fleet.path(droplet).display().to_string();
        let address = reserved_port::reserve();
        let config = format!(
            "{{\nadmin off\nauto_https off\n}}\nhttp://:{} {{\nbind 127.0.0.1\n\
             log {{\noutput file {home}/log/caddy/access.json\n}}\nreverse_proxy {application}\n}}\n",
            address.port()
        );
        self.run("caddy", &["run", "--adapter", "caddyfile", "--config"], &config);
        self.wait_until_listening(|| TcpStream::connect(address).is_ok());
        address.to_string()
    }

    fn start_haproxy(&mut self, addresses: &[String]) {
        let front = self.fleet.path("front").display().to_string();
        let mut config = format!(
            "global\nmaxconn 50\ndefaults\nmode http\noption httpchk GET /\ntimeout connect 5m\n\
             timeout client 5m\ntimeout server 5m\ntimeout check 5m\n\
             frontend front\nbind {front}\nuse_backend %[req.hdr(host)]\n"
        );
        for (droplet, address) in DROPLETS.iter().zip(addresses) {
            writeln!(
                config,
                "backend {droplet}\nserver web {address} check inter 500ms fall 1000\n\
                 http-request set-timeout server 50ms if {{ req.hdr(action) -m str hang }}"
            )
            .unwrap();
        }
        self.run("haproxy", &["-db", "-f"], &config);
        self.wait_until_listening(|| UnixStream::connect(&front).is_ok());
    }

    fn run(&mut self, program: &str, flags: &[&str], config: &str) {
        let file = format!("server-{}.conf", self.processes.len());
        self.fleet.write(&file, config);
        let mut server = Command::new(find_server(program));
        // Caddy keeps its state in these folders.
        server.envs(
            ["XDG_CONFIG_HOME", "XDG_DATA_HOME"].map(|name| (name, self.fleet.path("servers"))),
        );
        let child = server.args(flags).arg(self.fleet.path(&file)).spawn().unwrap();
        self.processes.push(child);
    }

    fn wait_until_listening(&mut self, connects: impl Fn() -> bool) {
        poll::until("server", || {
            assert_eq!(self.processes.last_mut().unwrap().try_wait().unwrap(), None);
            connects()
        });
    }
}

impl Drop for WebServers<'_> {
    fn drop(&mut self) {
        for process in self.processes.iter_mut().rev() {
            let _ = process.kill().and_then(|()| process.wait());
        }
    }
}

fn start_application() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            thread::spawn(move || respond(&stream));
        }
    });
    address
}

fn respond(mut stream: &TcpStream) -> io::Result<()> {
    let lines = BufReader::new(stream).lines().map_while(Result::ok);
    let head = lines.take_while(|line| !line.is_empty());
    let head: Vec<String> = head.map(|line| line.to_lowercase()).collect();
    match head.iter().find_map(|line| line.strip_prefix("action: ")).unwrap_or("200") {
        "crash" => Ok(()),
        "hang" => io::copy(&mut stream, &mut io::sink()).map(drop),
        status => write!(stream, "HTTP/1.0 {status} Done\r\nContent-Length: 0\r\n\r\n"),
    }
}
