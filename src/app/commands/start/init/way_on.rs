//! The way on after DigitalOcean has refused a write of `init` for a reason that we don't know:
//! what to create in the control panel, and the line that then takes it over.

use super::SetupPlan;
use super::args::InitArgs;
use crate::app::program::refusals::{by_hand, droplet_page};
use crate::control::setup::Wanted;
use crate::io::cloud::NewLoadBalancer;
use crate::io::cloud::digitalocean::Write;
use crate::model::cluster::{Advice, advise, power_on_tag};
use crate::util::advice::{ShellCommand, dropscale, name_or_id, option};

impl SetupPlan {
    pub(super) fn way_on(&self, write: &Write, args: &InitArgs) -> Advice {
        let mut line = self.command(args);
        if let Write::OrderCertificate { name } = write {
            line = line.and(option("certificate", name));
        }
        advise!("{}. Then run {}", self.task(write), line)
    }

    /// Says what to do in the control panel in place of a write.
    fn task(&self, write: &Write) -> String {
        let base = &self.proposal.base;
        let power_tag = power_on_tag(base.id);
        match (write, &self.proposal.load_balancer) {
            (Write::CreateLoadBalancer { .. }, Wanted::Missing(new)) => {
                format!("{}, with {}", by_hand(write), self.balancer_values(new))
            }
            (Write::OrderCertificate { .. }, _) => format!(
                "{}, for {}. Order it from Let's Encrypt, or upload your own",
                by_hand(write),
                self.https.domains.join(", ")
            ),
            (Write::CreateTag { tag } | Write::Tag { tag, .. }, _) if *tag == power_tag => {
                self.snapshot_while_off()
            }
            (Write::Power { action, .. }, _) if action != "power_on" => self.snapshot_while_off(),
            (Write::AddFirewallTag { .. } | Write::RemoveFirewallTag { .. }, _) => {
                self.firewall_task().unwrap_or_else(|| by_hand(write))
            }
            (Write::CreateTag { tag } | Write::Tag { tag, .. }, _) => match self.firewall_task() {
                Some(task) if self.is_for_firewalls(tag) => task,
                _ => by_hand(&Write::Tag { tag: tag.clone(), droplet: base.id.to_string() }),
            },
            _ => by_hand(write),
        }
    }

    fn balancer_values(&self, new: &NewLoadBalancer) -> String {
        let NewLoadBalancer { region, vpc, tag, port, health_path, .. } = new;
        let mut values = vec![format!("the region {region}")];
        if let Some(vpc) = vpc {
            values.push(format!("the VPC {vpc}"));
        }
        values.push(format!("the droplets with the tag {tag}"));
        values.push(format!("a rule from HTTP on port 80 to HTTP on port {port}"));
        if let Some(certificate) = self.https.certificate_name() {
            values.push(format!(
                "a rule from HTTPS on port 443 to HTTP on port {port} with the certificate \
                 {certificate} and automatic DNS records off, the redirect to HTTPS"
            ));
        }
        format!("{}, and an HTTP health check of {health_path} on port {port}", values.join(", "))
    }

    fn snapshot_while_off(&self) -> String {
        let base = &self.proposal.base;
        format!(
            "At {}, power {} off, take a snapshot named {}, and power it on again",
            droplet_page(&base.id.to_string()),
            base.name,
            self.snapshot_argument()
        )
    }

    fn is_for_firewalls(&self, tag: &str) -> bool {
        let Some(extension) = &self.firewalls else { return false };
        extension.ownership_tag == tag || extension.marker() == Some(tag)
    }

    fn firewall_task(&self) -> Option<String> {
        let extension = self.firewalls.as_ref()?;
        if extension.full_firewall().is_some() {
            return Some(extension.advice());
        }
        Some(format!(
            "In the control panel, apply {} to the tag {}",
            extension.names(),
            extension.ownership_tag
        ))
    }

    fn snapshot_argument(&self) -> String {
        match &self.proposal.snapshot {
            Wanted::Found(image) => image.id.to_string(),
            Wanted::Missing(name) => name.clone(),
        }
    }

    /// Returns the line that sets up the same cluster, with the answers to the questions as flags.
    /// It takes over each resource that exists by then, and creates the others.
    fn command(&self, args: &InitArgs) -> ShellCommand {
        let proposal = &self.proposal;
        let base = &proposal.base;
        let droplet = args.droplet.clone().unwrap_or_else(|| name_or_id(&base.name, base.id));
        let mut words = vec![option("droplet", &droplet), option("tag", &proposal.tag)];

        match &proposal.load_balancer {
            _ if !proposal.needs_load_balancer => words.push("--no-load-balancer".to_owned()),
            Wanted::Found(balancer) => words.push(option("load-balancer", &balancer.id.0)),
            Wanted::Missing(new) => words.extend([
                option("load-balancer", &new.name),
                option("port", &new.port.to_string()),
                option("health-path", &new.health_path),
            ]),
        }
        words.push(option("snapshot", &self.snapshot_argument()));
        words.extend(self.https.domains.iter().map(|domain| option("domain", domain)));
        words.push(option("max", &self.max.to_string()));

        let env_file = args.from_env.as_ref().map(|path| path.display().to_string());
        for (flag, value) in [
            ("prefix", &args.prefix),
            ("certificate", &args.certificate),
            ("ssh-user", &args.ssh_user),
            ("from-env", &env_file),
        ] {
            words.extend(value.as_deref().map(|value| option(flag, value)));
        }
        words.extend(args.ssh.map(|ssh| format!("--ssh={ssh}")));
        let switches =
            [("--sudo", args.sudo), ("--power-off", self.power_off), ("--yes", args.yes)];
        for (flag, is_set) in switches {
            if is_set {
                words.push(flag.to_owned());
            }
        }
        dropscale(format!("init {}", words.join(" ")))
    }
}
