//! The texts of `init`: its plan and its result.

use std::fmt::Write;

use serde_json::json;

use super::https::ADD_BY_HAND;
use super::{Built, SetupPlan};
use crate::app::commands::start::survey;
use crate::app::commands::text::{finding_line, plan_line};
use crate::app::program::cluster_flags::ClusterFlags;
use crate::app::program::console::{Console, Style, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::config::NewCluster;
use crate::control::scaling::{PlanLine, PlanText};
use crate::control::setup::{Proposal, SNAPSHOT_TIME, SetupStep, Wanted, parse_domain};
use crate::model::cluster::{Advice, Droplet, LoadBalancer, advise, short_list};
use crate::model::findings::Level;
use crate::model::survey::{REMEDIES_PAGE, www_twin};
use crate::util::amount::plural;
use crate::util::ink::Ink;

pub fn found(proposal: &Proposal, style: Style) -> String {
    let base = &proposal.base;
    let droplet = format!("{} ({} in {})", base.name, base.size.slug, base.region);
    let found = match &proposal.load_balancer {
        Wanted::Missing(_) => format!("Found droplet {droplet}."),
        Wanted::Found(balancer) if proposal.others.is_empty() => {
            format!("Found droplet {droplet} and load balancer {}.", balancer.name)
        }
        Wanted::Found(balancer) => {
            let count = proposal.others.len() + 1;
            format!(
                "Found {count} droplets behind load balancer {}. The base droplet is {droplet}.",
                balancer.name
            )
        }
    };

    let snapshot = match &proposal.snapshot {
        Wanted::Found(image) => {
            let taken = match image.created_at {
                Some(at) => format!(", taken on {}", at.strftime("%Y-%m-%d")),
                None => String::new(),
            };
            format!(" New droplets will be created from the snapshot {}{taken}.", image.name)
        }
        Wanted::Missing(_) => String::new(),
    };
    style.wrap(&safe(&format!("{found}{snapshot}"), style)) + "\n\n"
}

fn price_suffix(step: &SetupStep<'_>) -> String {
    let is_snapshot = matches!(step, SetupStep::TakeSnapshot { .. });
    match step.monthly() {
        0.0 => String::new(),
        monthly if is_snapshot => format!(" (at most ${monthly:.2}/mo)"),
        monthly => format!(" (${monthly:.2}/mo)"),
    }
}

impl SetupPlan {
    /// Describes what will be done, with prices.
    pub fn text(&self, style: Style) -> String {
        let mut text: String =
            self.describe_setup().lines.iter().map(|line| plan_line(line, style)).collect();
        if !self.has_agent {
            text += &finding_line(Level::Warning, &self.agent_warning(), style);
        }
        text
    }

    fn describe_setup(&self) -> PlanText {
        let cluster = &self.proposal.name;
        let mut text = PlanText::from(format!("To set up the cluster {cluster}, dropscale will:"));
        for step in self.firewall_step().into_iter().chain(self.certificate_step()) {
            text.push(format!("  - {step}"));
        }
        for step in self.steps() {
            text.push(format!("  - {}{}", step.describe(), price_suffix(&step)));
        }
        text.push(format!("  - Write the configuration to {}", self.path.display()));
        if let Some(change) = &self.user_change {
            text.push(format!("  - Set {}", change.describe()));
        }

        if self.new_certificate().is_some() {
            let redirect =
                "The load balancer redirects HTTP to HTTPS. Your domain stays where it points.";
            text.push(redirect.to_owned());
        }

        text.push(PlanLine::Price(self.describe_price()));
        if let Wanted::Missing(_) = &self.proposal.snapshot {
            text.push(PlanLine::Time(format!("The snapshot takes {}.", self.snapshot_time())));
        }
        text
    }

    fn describe_price(&self) -> String {
        let range = format!("Autoscaling can then run 1 to {}", plural(self.max, "droplet"));
        let Some(price) = self.proposal.base.size.price else { return format!("{range}.") };
        let at_maximum = price.monthly * self.max as f64;
        format!("{range}, for ${:.2} to ${at_maximum:.2} a month.", price.monthly)
    }

    fn firewall_step(&self) -> Option<String> {
        let extension = self.firewalls.as_ref()?;
        let tag = &extension.ownership_tag;
        Some(format!(
            "Add the tag {tag} to {}, so that clones are protected, too",
            extension.names()
        ))
    }

    fn certificate_step(&self) -> Option<String> {
        Some(match self.new_certificate()? {
            Wanted::Found(certificate) => format!("Use certificate {} for HTTPS", certificate.name),
            Wanted::Missing(new) => {
                format!(
                    "Order a free certificate {} for {} from Let's Encrypt",
                    new.name,
                    new.domains.join(", ")
                )
            }
        })
    }

    pub fn snapshot_time(&self) -> String {
        match self.used_disk.map(|used| used.ceil().max(1.0)) {
            Some(used) => format!("about {used} to {} minutes", used * 3.0),
            None => SNAPSHOT_TIME.to_owned(),
        }
    }

    fn others_in<'a>(&'a self, tag: &'a str) -> impl Iterator<Item = &'a Droplet> {
        self.proposal.others.iter().filter(|droplet| droplet.has_tag(tag))
    }

    fn agent_warning(&self) -> String {
        let base = &self.proposal.base;
        let install = base.install_agent_command();
        format!(
            "{} sends no metrics, so it cannot be autoscaled. Install the metrics agent: \
             `{install}`",
            base.name
        )
    }

    fn health_warning(&self, balancer: &LoadBalancer) -> Advice {
        let base = &self.proposal.base;
        let command = balancer.health_check_command(base, self.proposal.others.iter());
        advise!(
            "{} is not reported as healthy. It gets requests only if {} shows a 2xx status. {}",
            base.name,
            command,
            LoadBalancer::FIREWALL_ADVICE
        )
    }

    /// Returns a command that requests each name from the load balancer, whatever DNS says.
    fn test_command(&self, ip: &str) -> String {
        let mut hosts = self.https.hosts();
        for name in &self.survey.report.uncovered_names {
            if parse_domain(name).is_ok() && !hosts.contains(name) {
                hosts.push(name.clone());
            }
        }
        if hosts.is_empty() {
            hosts.push("YOUR-DOMAIN".to_owned());
        }

        let has_https = self.https.certificate.is_some();
        let (flags, scheme, port) =
            if has_https { ("-iL", "https", 443) } else { ("-i", "http", 80) };
        let mut command = format!("curl {flags}");
        if hosts.len() > 1 {
            command.push_str(" --fail-early");
        }
        for host in &hosts {
            let _ = write!(command, " --resolve {host}:{port}:{ip}");
            // A redirect to or from `www` must not leave the load balancer, and seem to work.
            let twin = www_twin(host);
            if has_https && !hosts.contains(&twin) {
                let _ = write!(command, " --resolve {twin}:{port}:{ip}");
            }
        }
        for host in &hosts {
            let _ = write!(command, " {scheme}://{host}/");
        }
        command
    }

    /// Says how visitors get to a new load balancer.
    fn domain_advice(&self, ip: &str, is_healthy: bool) -> Vec<String> {
        let base = &self.proposal.base.name;
        let mut advice = Vec::new();
        if self.https.certificate.is_none() {
            advice.push(format!("If your site uses HTTPS, {ADD_BY_HAND}"));
        }
        advice.push(format!("Test the load balancer: `{}`", self.test_command(ip)));
        if !is_healthy {
            advice.push(format!(
                "Leave your DNS as it is until {base} is healthy and the test shows your site"
            ));
            return advice;
        }

        let domains = match self.https.domains.as_slice() {
            [] => "your domain".to_owned(),
            domains => domains.join(", "),
        };
        advice
            .push(format!("If the test shows your site, point {domains} to {ip} with an A record"));
        advice.push(
            "Then delete any AAAA record, and any A record of a reserved IP: they bypass the load \
             balancer"
                .to_owned(),
        );
        advice
    }

    fn next_steps(&self, cluster: &NewCluster, built: &Built, flags: &ClusterFlags) -> Vec<String> {
        let mut next = Vec::new();
        if !self.survey.report.findings.is_empty() {
            next.push(format!("First fix what the survey found: {REMEDIES_PAGE}"));
        }
        next.extend(self.clone_key.next_step());
        if !self.has_agent {
            next.push(self.agent_warning());
        }
        match &built.load_balancer {
            Some(_) if built.is_healthy => {}
            Some(balancer) => next.push(flags.complete(self.health_warning(balancer))),
            None => next.push(format!(
                "Set `clone.drain` in {}. Until then, no clone is removed automatically",
                self.path.display()
            )),
        }
        if self.needs_token {
            next.push(
                "Pass the API token to other commands: `export API_TOKEN=…`. The configuration \
                 does not contain it"
                    .to_owned(),
            );
        }
        if let Some(ip) = built.address()
            && self.proposal.has_new_load_balancer()
        {
            next.extend(self.domain_advice(ip, built.is_healthy));
        }

        next.extend(self.adoption_advice(&cluster.tag, flags));
        next.push(format!("Check the cluster: `{}`", flags.command("doctor")));
        next.push(format!("Start autoscaling: `{}`", flags.command("auto --watch")));
        next.push(format!(
            "Clones start from the snapshot. After each git pull or other update on {}, release a \
             new one: `{}`",
            self.proposal.base.name,
            flags.command("deploy")
        ));
        next
    }

    /// Says how to adopt the other droplets with the cluster's tag. People paste that command, so
    /// it leaves out droplets that look hand-built.
    fn adoption_advice(&self, tag: &str, flags: &ClusterFlags) -> Option<String> {
        let copies = || self.others_in(tag).filter(|droplet| !droplet.looks_hand_built());
        let names: Vec<&str> = copies().map(|droplet| droplet.name.as_str()).collect();
        if names.is_empty() {
            return None;
        }

        let arguments = copies().map(|droplet| droplet.argument_among(self.others_in(tag)));
        let command = flags.command(&format!("adopt {}", shell_words::join(arguments)));
        let list = short_list(&names, |name| *name);
        Some(format!("Let autoscaling also remove {list}: `{command}`"))
    }

    /// Shows what was created and what to do next.
    pub fn show_result(
        &self,
        cluster: &NewCluster,
        built: &Built,
        flags: &ClusterFlags,
        console: Console,
    ) -> Result<Exit, Failure> {
        let mut done = Vec::from_iter(self.firewall_step());
        done.extend(self.certificate_step());
        done.extend(self.steps().iter().map(SetupStep::describe));
        let next = self.next_steps(cluster, built, flags);
        let is_ready = built.is_healthy
            && self.survey.report.findings.is_empty()
            && !self.clone_key.prevents_clones();
        let state = if is_ready { "ready" } else { "set up" };
        let msg = format!("The cluster {} is {state}", cluster.name);

        let document = json!({
            "success": true,
            "msg": msg,
            "file": self.path,
            "cluster": cluster.name,
            "tag": cluster.tag,
            "base_droplet": cluster.base_droplet,
            "snapshot": cluster.snapshot,
            "load_balancer": built.load_balancer.is_some().then_some(&cluster.load_balancer),
            "ip": built.address(),
            "done": done,
            "has_metrics_agent": self.has_agent,
            "domains": self.https.domains,
            "certificate": self.https.certificate_name(),
            "test": built.address().map(|ip| self.test_command(ip)),
            "next": next,
            "survey": survey::document(&self.survey),
        });

        let place = match built.address() {
            Some(ip) if self.https.certificate.is_some() => format!(" at {ip}, with HTTPS"),
            Some(ip) => format!(" at http://{ip}"),
            None => String::new(),
        };
        // The record of the steps ends with an empty line.
        let gap = if console.is_live() { "" } else { "\n" };
        let mut text = format!(
            "{gap}{}{place}. Next:\n",
            console.style.paint(Ink::Good, &safe(&msg, console.style))
        );
        for line in next {
            let _ = writeln!(text, "  - {}", safe(&line, console.style));
        }
        console.show(|| document, || console.style.wrap(&text))?;
        Ok(Exit::Done)
    }
}

impl Built {
    fn address(&self) -> Option<&str> {
        self.load_balancer.as_ref()?.ip.as_deref()
    }
}
