//! Parses the output of the script in `assets/survey`. Lines that make no sense are ignored.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::str::FromStr;

pub type Pid = u32;
pub type Uid = u32;

/// How many ancestors of a process are followed, since reused process IDs can form a cycle.
const MAX_ANCESTORS: usize = 16;

/// A part of the script, which can fail or run out of time on its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Section {
    Processes,
    Listeners,
    Units,
    Containers,
    Network,
    Jobs,
    Sites,
    Bans,
    Requests,
    Files,
    /// The search for code that is newer than the snapshot.
    Changes,
}

#[derive(Debug, Default)]
pub struct Process {
    pub parent: Pid,
    pub user: Uid,
    /// The name of the program, or the script's label for it.
    pub name: String,
    pub cgroup: String,
    pub workdir: Option<String>,
    /// Whether the process accepts connections, on a port or on a Unix socket.
    pub is_server: bool,
    /// The size of a database server's data.
    pub data_bytes: Option<u64>,
    /// How many keys a Redis server saves.
    pub saved_keys: Option<u64>,
}

impl Process {
    /// Returns the systemd service that runs the process, or `None` if it was started from a login.
    pub fn service(&self) -> Option<&str> {
        let service = self.cgroup.rsplit('/').find(|part| part.ends_with(".service"))?;
        let is_login =
            ["user@", "ssh.", "sshd.", "ssh@"].iter().any(|start| service.starts_with(start));
        if is_login { None } else { Some(service) }
    }

    pub fn is_in_container(&self) -> bool {
        ["/docker-", "/docker/", "/libpod-", "/kubepods", "/lxc"]
            .iter()
            .any(|part| self.cgroup.contains(part))
    }
}

#[derive(Debug)]
pub struct Listener {
    pub pid: Pid,
    pub address: IpAddr,
    pub port: u16,
}

#[derive(Debug, Default)]
pub struct Connections {
    pub open: usize,
    /// Whether any connection was closed in the last minute.
    pub has_closed: bool,
}

#[derive(Debug)]
pub struct Unit {
    pub is_enabled: bool,
    /// Whether an administrator wrote the unit, as opposed to a package.
    pub is_own: bool,
    /// The units that want, require or trigger this one.
    pub starters: Vec<String>,
}

#[derive(Debug)]
pub struct Container {
    pub id: String,
    pub restarts: bool,
    pub name: String,
}

/// An inbound rule of ufw.
#[derive(Debug)]
pub struct FirewallRule {
    pub allows: bool,
    /// `any`, or a list such as `80,8000:8010`.
    pub ports: String,
    /// Whether source and destination are each `any` or a whole private network.
    pub covers_vpc: bool,
}

#[derive(Debug)]
pub struct CronTable {
    pub jobs: usize,
    pub path: String,
}

#[derive(Debug)]
pub struct VpnKey {
    pub service: String,
    pub path: String,
}

/// A daemon of pm2.
#[derive(Debug)]
pub struct Pm2 {
    /// Whether an enabled service restores this daemon's list, and not just another user's.
    pub is_restored: bool,
    pub user: String,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Pm2Application {
    pub user: String,
    pub name: String,
}

/// How a site is reached on the port that the load balancer sends visitors to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// The default site, which also gets the requests for names that no site has.
    Default,
    ByName,
    OtherPort,
}

/// The effect of a web server's rule that allows or denies clients by their IP address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RuleKind {
    /// Admits or refuses certain visitors.
    Visitors,
    /// Admits the private network to a part of the site, and refuses the public.
    PrivatePage,
    /// Admits the private network to the whole site, and refuses the public.
    PrivateSite,
}

#[derive(Debug)]
pub struct AccessRule {
    pub kind: RuleKind,
    pub file: String,
}

/// A setting of nginx, and where it is.
#[derive(Debug)]
pub struct Directive {
    pub name: String,
    pub file: String,
}

/// A server block of nginx, a virtual host of Apache, or a site of Caddy.
#[derive(Debug)]
pub struct Site {
    pub reach: Reach,
    /// The site's host names, possibly wildcards. `?` is a pattern that the script cannot print.
    pub names: Vec<String>,
    /// IDs of the folders and programs that the site serves. 0 is the web server itself.
    pub sources: BTreeSet<u32>,
    /// The folders on the droplet that the site serves.
    pub folders: Vec<String>,
    /// The configuration files that redirect some paths to HTTPS, whatever the load balancer says.
    pub redirect_files: Vec<String>,
    /// The access rules that would see the load balancer's address instead of the visitor's.
    pub access_rules: Vec<AccessRule>,
    /// The configuration files that tell the application that the visitor uses HTTP.
    pub scheme_files: Vec<String>,
    /// The configuration files that limit requests by the address of the connection.
    pub limit_files: Vec<String>,
    /// The rate limits that refuse a request with a server error.
    pub limits_with_errors: Vec<Directive>,
    /// Whether the site takes the visitor's address from the load balancer.
    pub sees_visitors: bool,
    /// Whether one of the site's names matches the droplet's address, which the health check uses.
    pub gets_check: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Page {
    /// The welcome page of a web server.
    Default,
    /// Nothing, or a word such as "OK".
    Signal,
    /// A static file.
    File,
    Own,
}

#[derive(Debug)]
pub struct Response {
    /// The HTTP status, or 0 if there was no response.
    pub status: u16,
    pub page: Page,
    pub location: String,
}

impl Response {
    pub fn is_redirect(&self) -> bool {
        (300..400).contains(&self.status)
    }
}

/// A request with a domain and `X-Forwarded-Proto: https`.
#[derive(Debug)]
pub struct Visit {
    pub host: String,
    pub path: String,
    pub response: Response,
}

impl Visit {
    /// Returns the host and the path that the response redirects to.
    pub fn redirect_target(&self) -> Option<(&str, &str)> {
        if !self.response.is_redirect() {
            return None;
        }
        let location = &self.response.location;
        let Some((_, url)) = location.split_once("://") else {
            return Some((&self.host, location));
        };
        let (host, path) = match url.find(['/', '?']) {
            Some(end) => url.split_at(end),
            None => (url, "/"),
        };
        Some((host.trim_end_matches(":443"), path))
    }
}

/// The recent files of one owner in one folder, without code and logs.
#[derive(Debug)]
pub struct Folder {
    pub files: u32,
    /// How many of the files did not arrive with a deployment.
    pub files_apart: u32,
    pub has_sessions: bool,
    pub owner: Uid,
    pub path: String,
}

#[derive(Debug, Default)]
pub struct Facts {
    /// The user who ran the script, or `None` if the script did not start.
    pub user: Option<Uid>,
    pub has_old_dispatcher: bool,
    pub(super) finished: BTreeSet<Section>,

    pub(super) processes: BTreeMap<Pid, Process>,
    pub(super) listeners: Vec<Listener>,
    pub(super) containers: Vec<Container>,
    /// The connections to each database server on another host.
    pub(super) database_connections: BTreeMap<SocketAddr, Connections>,

    pub(super) units: BTreeMap<String, Unit>,
    pub(super) enabled_services: BTreeSet<String>,
    pub(super) has_unit_for_containers: bool,
    pub(super) pm2_daemons: BTreeMap<Pid, Pm2>,
    /// The applications that pm2 runs, but has not saved.
    pub(super) unsaved_applications: Vec<Pm2Application>,
    /// The applications that pm2 has saved, but does not run.
    pub(super) stale_applications: Vec<Pm2Application>,
    pub(super) lingering_users: Vec<Uid>,
    pub(super) boot_scripts: Vec<String>,

    /// The files that keep cloud-init from configuring the network.
    pub(super) network_switches: Vec<String>,
    pub(super) firewall_rules: Vec<FirewallRule>,

    pub(super) cron_tables: Vec<CronTable>,
    pub(super) timers: BTreeSet<String>,
    /// The units with `ConditionHost=`.
    pub(super) units_for_one_host: BTreeSet<String>,
    pub(super) vpn_keys: Vec<VpnKey>,
    pub(super) first_boot_scripts: Vec<String>,

    pub(super) sites: BTreeMap<u32, Site>,
    /// The repetitions of settings that nginx only accepts once in a block.
    pub(super) repeated_settings: Vec<Directive>,
    /// The domains in the configurations and certificates of the web servers.
    pub(super) configured_names: BTreeSet<String>,
    /// The jails of fail2ban that close the visitors' port.
    pub(super) jails: BTreeSet<String>,

    pub(super) visits: Vec<Visit>,
    /// Requests for names that may belong to the site: targets of redirects, and `www`.
    pub(super) other_visits: Vec<Visit>,
    pub(super) health: Option<Response>,
    /// Whether the health check gets the same page as a request for `/` without a domain.
    pub(super) is_health_front_page: bool,

    pub(super) folders: Vec<Folder>,
    /// How many recent files of code there are in folders that are named like uploads.
    pub(super) code_files: BTreeMap<String, u32>,
    /// How many files of code in each folder are newer than the snapshot.
    pub(super) changed_code: BTreeMap<String, u32>,
    pub(super) sqlite_files: BTreeSet<String>,
    pub(super) django_projects: Vec<String>,
    /// The folders that hold the writable layers of containers.
    pub(super) container_layers: Vec<String>,
}

impl Facts {
    pub fn parse<'a>(lines: impl IntoIterator<Item = &'a str>) -> Self {
        let mut facts = Self::default();
        for line in lines {
            facts.read_line(&mut Fields { unread: line });
        }
        facts
    }

    pub(super) fn is_root(&self) -> bool {
        self.user == Some(0)
    }

    /// Returns a process, its parent, and so on.
    pub(super) fn lineage<'a>(&'a self, process: &'a Process) -> impl Iterator<Item = &'a Process> {
        std::iter::successors(Some(process), |child| self.processes.get(&child.parent))
            .take(MAX_ANCESTORS)
    }

    pub(super) fn container_of(&self, process: &Process) -> Option<&Container> {
        self.containers.iter().find(|container| process.cgroup.contains(&container.id))
    }

    fn read_line(&mut self, fields: &mut Fields<'_>) -> Option<()> {
        match fields.word()? {
            "user" => self.user = Some(fields.value()?),
            "old-dispatcher" => self.has_old_dispatcher = true,
            "done" => {
                self.finished.insert(fields.section()?);
            }

            "process" => {
                self.processes.insert(fields.value()?, fields.process()?);
            }
            keyword @ ("workdir" | "label" | "socket" | "size" | "saved-keys") => {
                self.read_process_detail(keyword, fields)?;
            }
            "listener" => {
                let listener = fields.listener()?;
                if let Some(process) = self.processes.get_mut(&listener.pid) {
                    process.is_server = true;
                }
                self.listeners.push(listener);
            }
            "connections" => {
                let server = SocketAddr::new(fields.value()?, fields.value()?);
                let open = fields.value()?;
                self.database_connections.entry(server).or_default().open = open;
            }
            "closed-connections" => {
                let server = SocketAddr::new(fields.value()?, fields.value()?);
                self.database_connections.entry(server).or_default().has_closed = true;
            }
            "container" => self.containers.push(fields.container()?),

            "unit" => {
                self.units.insert(fields.value()?, fields.unit()?);
            }
            "enabled" => {
                self.enabled_services.insert(fields.rest());
            }
            "starts-containers" => self.has_unit_for_containers = true,
            "pm2" => {
                self.pm2_daemons.insert(fields.value()?, fields.pm2()?);
            }
            "pm2-unsaved" => self.unsaved_applications.push(fields.pm2_application()?),
            "pm2-stale" => self.stale_applications.push(fields.pm2_application()?),
            "lingers" => self.lingering_users.push(fields.value()?),
            "boot-script" => self.boot_scripts.push(fields.rest()),

            "network-off" => self.network_switches.push(fields.rest()),
            "ufw" => self.firewall_rules.push(fields.firewall_rule()?),

            "cron" => {
                self.cron_tables.push(CronTable { jobs: fields.value()?, path: fields.rest() });
            }
            "timer" => {
                self.timers.insert(fields.rest());
            }
            "one-host" => {
                self.units_for_one_host.insert(fields.rest());
            }
            "vpn-key" => {
                self.vpn_keys.push(VpnKey { service: fields.value()?, path: fields.rest() });
            }
            "first-boot" => self.first_boot_scripts.push(fields.rest()),

            "site" => {
                self.sites.insert(fields.value()?, fields.site()?);
            }
            keyword if keyword.starts_with("site-") => self.read_site_detail(keyword, fields)?,
            "repeated" => self.repeated_settings.push(fields.directive()?),
            "name" => {
                self.configured_names.insert(fields.rest());
            }
            "jail" => {
                self.jails.insert(fields.rest());
            }

            "visit" => self.visits.push(fields.visit()?),
            "other" => self.other_visits.push(fields.visit()?),
            "health-is-front-page" => self.is_health_front_page = true,
            "health" => self.health = Some(fields.response()?),

            "files" => self.folders.push(fields.folder()?),
            "code" => {
                let count = fields.value()?;
                self.code_files.insert(fields.rest(), count);
            }
            "changed" => {
                let count = fields.value()?;
                self.changed_code.insert(fields.rest(), count);
            }
            "sqlite" => {
                self.sqlite_files.insert(fields.rest());
            }
            "django" => self.django_projects.push(fields.rest()),
            "layer" => self.container_layers.push(fields.value()?),
            _ => return None,
        }
        Some(())
    }

    fn read_site_detail(&mut self, keyword: &str, fields: &mut Fields<'_>) -> Option<()> {
        let site = self.sites.get_mut(&fields.value()?)?;
        match keyword {
            "site-name" => {
                site.names.push(fields.rest());
                self.configured_names.insert(fields.rest());
            }
            "site-source" => {
                site.sources.insert(fields.value()?);
            }
            "site-folder" => site.folders.push(fields.rest()),
            "site-redirect" => site.redirect_files.push(fields.rest()),
            "site-rule" => site.access_rules.push(fields.access_rule()?),
            "site-scheme" => site.scheme_files.push(fields.rest()),
            "site-limit" => site.limit_files.push(fields.rest()),
            "site-limit-error" => site.limits_with_errors.push(fields.directive()?),
            "site-gets-check" => site.gets_check = true,
            "site-sees-visitors" => site.sees_visitors = true,
            _ => return None,
        }
        Some(())
    }

    fn read_process_detail(&mut self, keyword: &str, fields: &mut Fields<'_>) -> Option<()> {
        let process = self.processes.get_mut(&fields.value()?)?;
        match keyword {
            "workdir" => process.workdir = Some(fields.rest()),
            "label" => process.name = fields.rest(),
            "socket" => process.is_server = true,
            "size" => process.data_bytes = fields.value(),
            "saved-keys" => process.saved_keys = fields.value(),
            _ => return None,
        }
        Some(())
    }
}

/// The unread part of a line. Struct literals below list their fields in the order of the line.
struct Fields<'a> {
    unread: &'a str,
}

impl<'a> Fields<'a> {
    fn word(&mut self) -> Option<&'a str> {
        let (word, rest) = self.unread.split_once(' ').unwrap_or((self.unread, ""));
        self.unread = rest;
        if word.is_empty() { None } else { Some(word) }
    }

    fn value<T: FromStr>(&mut self) -> Option<T> {
        self.word()?.parse().ok()
    }

    fn rest(&self) -> String {
        self.unread.to_owned()
    }

    fn section(&mut self) -> Option<Section> {
        match self.word()? {
            "processes" => Some(Section::Processes),
            "listeners" => Some(Section::Listeners),
            "units" => Some(Section::Units),
            "containers" => Some(Section::Containers),
            "network" => Some(Section::Network),
            "jobs" => Some(Section::Jobs),
            "sites" => Some(Section::Sites),
            "bans" => Some(Section::Bans),
            "requests" => Some(Section::Requests),
            "files" => Some(Section::Files),
            "changes" => Some(Section::Changes),
            _ => None,
        }
    }

    fn process(&mut self) -> Option<Process> {
        Some(Process {
            parent: self.value()?,
            user: self.value()?,
            name: self.value()?,
            cgroup: self.rest(),
            ..Process::default()
        })
    }

    /// Reads an address as `ss` prints it: `*:80`, `[::1]:80` or `127.0.0.53%lo:53`.
    fn listener(&mut self) -> Option<Listener> {
        let pid = self.value()?;
        let (host, port) = self.word()?.rsplit_once(':')?;
        let address: IpAddr = match host.split('%').next()?.trim_matches(['[', ']']) {
            "*" => Ipv4Addr::UNSPECIFIED.into(),
            address => address.parse().ok()?,
        };
        Some(Listener { pid, address: address.to_canonical(), port: port.parse().ok()? })
    }

    fn container(&mut self) -> Option<Container> {
        Some(Container {
            id: self.value()?,
            restarts: matches!(self.word()?, "always" | "unless-stopped"),
            name: self.word()?.trim_start_matches('/').to_owned(),
        })
    }

    fn unit(&mut self) -> Option<Unit> {
        Some(Unit {
            is_enabled: self.word()? == "enabled",
            is_own: self.word()? == "own",
            starters: self.unread.split_whitespace().map(str::to_owned).collect(),
        })
    }

    fn firewall_rule(&mut self) -> Option<FirewallRule> {
        Some(FirewallRule {
            // `limit` counts as blocking, since all visitors share the load balancer's address.
            allows: self.word()? == "allow",
            ports: self.value()?,
            covers_vpc: self.unread.split(' ').all(|side| matches!(side, "any" | "private")),
        })
    }

    fn pm2(&mut self) -> Option<Pm2> {
        Some(Pm2 { is_restored: self.word()? == "restored", user: self.value()? })
    }

    fn pm2_application(&mut self) -> Option<Pm2Application> {
        Some(Pm2Application { user: self.value()?, name: self.value()? })
    }

    fn site(&mut self) -> Option<Site> {
        let reach = match self.word()? {
            "default" => Reach::Default,
            "on" => Reach::ByName,
            _ => Reach::OtherPort,
        };
        Some(Site {
            reach,
            names: Vec::new(),
            sources: BTreeSet::new(),
            folders: Vec::new(),
            redirect_files: Vec::new(),
            access_rules: Vec::new(),
            scheme_files: Vec::new(),
            limit_files: Vec::new(),
            limits_with_errors: Vec::new(),
            sees_visitors: false,
            gets_check: false,
        })
    }

    fn access_rule(&mut self) -> Option<AccessRule> {
        let kind = match self.word()? {
            "visitors" => RuleKind::Visitors,
            "private-page" => RuleKind::PrivatePage,
            "private-site" => RuleKind::PrivateSite,
            _ => return None,
        };
        Some(AccessRule { kind, file: self.rest() })
    }

    fn directive(&mut self) -> Option<Directive> {
        Some(Directive { name: self.value()?, file: self.rest() })
    }

    fn visit(&mut self) -> Option<Visit> {
        Some(Visit {
            host: self.word()?.to_ascii_lowercase(),
            path: self.value()?,
            response: self.response()?,
        })
    }

    fn response(&mut self) -> Option<Response> {
        let status = self.value()?;
        let page = match self.word()? {
            "default" => Page::Default,
            "signal" => Page::Signal,
            "file" => Page::File,
            _ => Page::Own,
        };
        Some(Response { status, page, location: self.rest() })
    }

    fn folder(&mut self) -> Option<Folder> {
        Some(Folder {
            files: self.value()?,
            files_apart: self.value()?,
            has_sessions: self.word()? == "session",
            owner: self.value()?,
            path: self.unread.trim_end_matches('/').to_owned(),
        })
    }
}
