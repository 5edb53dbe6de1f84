//! Ends a command during which DigitalOcean has refused a write, so that a refusal that we did not
//! foresee is no dead end. The report has DigitalOcean's answer, the request, a way on, and what the
//! command has created that is still billed. It only goes to standard error.

use super::cluster_flags::ClusterFlags;
use super::console::{Console, safe};
use super::exit::{Exit, Failure};
use crate::io::cloud::digitalocean::{Purchase, PurchaseKind, RefusedWrite, Write, WriteLog};
use crate::model::cluster::{Advice, ClusterSpec, SERVING, advise, is_reserved_tag};
use crate::util::advice::{command, dropscale};

pub const CONTROL_PANEL: &str = "https://cloud.digitalocean.com";
const SUPPORT: &str = "https://cloudsupport.digitalocean.com";

/// What a person has to know about the refused writes of a command.
pub struct RefusalReport {
    lines: Vec<Advice>,
    purchases: Vec<Purchase>,
    /// Whether something is still billed because its deletion was refused.
    has_refused_deletion: bool,
}

/// What a command wants, as far as the way on depends on it.
pub enum Purpose {
    /// More droplets of the version in use.
    Growth,
    /// A release, with the words of its flags.
    Release(Vec<String>),
    Other,
}

impl RefusalReport {
    /// Returns `None` if no write stays refused. `way_on` advises on a refusal whose cause we don't
    /// know. The command's own error has the advice for all others.
    pub fn new(log: &WriteLog, way_on: impl Fn(&RefusedWrite) -> Advice) -> Option<Self> {
        let mut lines = Vec::new();
        for (index, refused) in log.refused.iter().enumerate() {
            if !log.refused[..index].iter().any(|earlier| earlier.is_like(refused)) {
                lines.extend(describe_request(refused));
            }
        }
        if lines.is_empty() {
            return None;
        }

        let mut ways: Vec<Advice> = Vec::new();
        for refused in log.refused.iter().filter(|it| it.needs_way_on()) {
            let way = advise!("  - {}", way_on(refused));
            if !ways.contains(&way) {
                ways.push(way);
            }
        }
        if !ways.is_empty() {
            lines.push("To go on:".into());
            lines.extend(ways);
            lines.push(advise!("  - If that does not help, send the request ID to {SUPPORT}"));
        }

        let has_refused_deletion = log.refused.iter().any(|refused| {
            matches!(refused.write, Write::DeleteDroplet { .. } | Write::DeleteSnapshot { .. })
        });
        Some(Self { lines, purchases: log.purchases.clone(), has_refused_deletion })
    }

    /// Lists what is billed. After a success, that is what the person has asked for.
    fn describe_bill(&self, has_succeeded: bool) -> Vec<Advice> {
        if self.purchases.is_empty() {
            if self.has_refused_deletion {
                return Vec::new();
            }
            return vec!["This command has created nothing that is billed.".into()];
        }

        let mut lines: Vec<Advice> =
            vec!["This command has created the following, which is still billed:".into()];
        for purchase in &self.purchases {
            let name = name_purchase(purchase);
            lines.push(if has_succeeded {
                advise!("  - {name}")
            } else {
                advise!("  - {name}. {}", advise_removal(purchase))
            });
        }
        lines
    }

    /// Prints the command's failure, if it has one, and then the report. Returns the exit code.
    pub fn conclude(
        &self,
        result: Result<Exit, Failure>,
        flags: &ClusterFlags,
        console: Console,
    ) -> Exit {
        let exit = result.unwrap_or_else(|failure| {
            let message = failure.message.map(|message| flags.add_to(&message).into());
            console.fail(&Failure { message, ..failure })
        });

        let bill = self.describe_bill(exit == Exit::Done);
        let lines = self.lines.iter().chain(&bill);
        let lines = lines.map(|line| safe(&flags.complete(line), console.style));
        let text = format!("\n{}", lines.collect::<Vec<_>>().join("\n"));
        if exit == Exit::Done {
            console.note(&text);
        } else {
            console.error(&text);
        }
        exit
    }
}

fn describe_request(refused: &RefusedWrite) -> [Advice; 4] {
    let RefusedWrite { error, request_id, .. } = refused;
    let status = error.status.map_or_default(|status| format!(" (HTTP {status})"));
    [
        "DigitalOcean has refused a request:".into(),
        advise!("  - Answer: {}{status}", error.message),
        advise!("  - Request ID: {}", request_id.as_deref().unwrap_or("none was sent")),
        advise!("  - Request: `{}`", refused.sent()),
    ]
}

fn name_purchase(purchase: &Purchase) -> String {
    let noun = match purchase.kind {
        PurchaseKind::Droplet => "clone",
        PurchaseKind::LoadBalancer => "load balancer",
        PurchaseKind::Snapshot => "snapshot",
    };
    let doubt = if purchase.is_confirmed { "" } else { ", unless its request was lost" };
    format!("The {noun} {}{doubt}", purchase.name)
}

fn advise_removal(purchase: &Purchase) -> Advice {
    match (purchase.kind, &purchase.id) {
        // Another droplet can have the name by the time that someone runs the command.
        (PurchaseKind::Droplet, Some(id)) => advise!(
            "To remove it, run {}. If that fails, destroy it at {}",
            command(["down", id.as_str()]),
            droplet_page(id)
        ),
        (PurchaseKind::Droplet, None) => advise!(
            "If {} lists it, remove it with {}",
            dropscale("status"),
            command(["down", purchase.name.as_str()])
        ),
        (PurchaseKind::LoadBalancer, _) => advise!(
            "If you give up the cluster, destroy it at {CONTROL_PANEL}/networking/load_balancers"
        ),
        (PurchaseKind::Snapshot, _) => {
            advise!("If no cluster is to use it, delete it at {CONTROL_PANEL}/images/snapshots")
        }
    }
}

pub fn droplet_page(id: &str) -> String {
    format!("{CONTROL_PANEL}/droplets/{id}")
}

/// Returns the way on for a command that changes a configured cluster.
pub fn way_on(refused: &RefusedWrite, spec: &ClusterSpec, purpose: &Purpose) -> Advice {
    let is_growth = matches!(purpose, Purpose::Growth);
    let fix = dropscale("doctor --fix");
    match &refused.write {
        Write::CreateDroplet { name } if is_growth && can_join_by_hand(spec) => {
            advise_own_droplet(name, refused, spec)
        }
        Write::CreateDroplet { .. } => {
            "Create a droplet with the request's values in the control panel, to see which of them \
             is refused, and destroy it again. Change that value under `clone` in the \
             configuration, and repeat the command"
                .into()
        }
        Write::TakeSnapshot { name, .. } => {
            let mut words = vec!["deploy".to_owned(), name.clone()];
            if let Purpose::Release(flags) = purpose {
                words.extend_from_slice(flags);
            }
            advise!("{}. Once it exists, run {}", by_hand(&refused.write), command(words))
        }
        Write::Attach { balancer, .. } | Write::Detach { balancer, .. } => advise!(
            "Let the load balancer choose its droplets by a tag, so that this request is not \
             needed. First give all its droplets the tag {SERVING}{}, and then select that tag at \
             {CONTROL_PANEL}/networking/load_balancers/{balancer}. Run {}, and repeat the command",
            spec.tag,
            fix
        ),
        Write::CreateTag { .. } | Write::Tag { .. } => advise!(
            "dropscale keeps its state in tags. If the answer is about their number, delete tags \
             of your own that you don't need. Then run {}, and repeat the command if it has failed",
            fix
        ),
        _ if refused.is_droplet_deleted => {
            "Nothing needs to be done about the refused request, because its droplet was deleted"
                .into()
        }
        write => advise!("{}. Then run {}", by_hand(write), fix),
    }
}

/// Returns true if a droplet that a person creates is as good as a clone.
fn can_join_by_hand(spec: &ClusterSpec) -> bool {
    spec.clone.prepare.is_none() && spec.clone.check.is_none()
}

fn advise_own_droplet(name: &str, refused: &RefusedWrite, spec: &ClusterSpec) -> Advice {
    let body = refused.body.clone().unwrap_or_default();
    let text = |key: &str| body[key].as_str().unwrap_or_default();

    let mut values = vec![
        format!("the name {name}"),
        format!("the region {}", text("region")),
        format!("the size {}", text("size")),
        format!("the snapshot with the ID {}", body["image"]),
    ];
    if body["vpc_uuid"].is_string() {
        values.push(format!("the VPC {}", text("vpc_uuid")));
    }
    if body["public_networking"] == false {
        values.push("no public address".to_owned());
    }
    if body["ipv6"] == true {
        values.push("IPv6".to_owned());
    }
    if body["monitoring"] == true {
        values.push("monitoring".to_owned());
    }
    if !spec.clone.ssh_keys.is_empty() {
        values.push(format!(
            "the SSH keys from `clone.ssh_keys` ({})",
            spec.clone.ssh_keys.join(", ")
        ));
    }
    if spec.clone.user_data.is_some() {
        values.push("the user data from `clone.user_data_file`".to_owned());
    }
    let tags = body["tags"].as_array().into_iter().flatten().filter_map(|tag| tag.as_str());
    let tags: Vec<&str> = tags.filter(|tag| !is_reserved_tag(tag)).collect();

    let advice = advise!(
        "Create the droplet at {CONTROL_PANEL}/droplets/new, with {}, and these tags: {}. Then \
         run {}",
        values.join(", "),
        tags.join(", "),
        command(["adopt", name])
    );
    if !spec.has_load_balancer() {
        return advice;
    }
    advise!("{}, and {} unless it serves already", advice, command(["attach", name]))
}

/// Says how to make a change in the control panel.
pub fn by_hand(write: &Write) -> String {
    match write {
        Write::CreateDroplet { name } => format!("Create the droplet {name} in the control panel"),
        Write::DeleteDroplet { droplet } => format!(
            "The droplet is billed even while it is off, so destroy it at {}",
            droplet_page(droplet)
        ),
        Write::Power { droplet, action } => {
            let verb = match action.as_str() {
                "power_on" => "Power on",
                "shutdown" | "power_off" => "Power off",
                _ => "Reboot",
            };
            format!("{verb} the droplet at {}", droplet_page(droplet))
        }
        Write::TakeSnapshot { droplet, name } => {
            format!("Take a snapshot named {name} at {}", droplet_page(droplet))
        }
        Write::DeleteSnapshot { id } => {
            format!("Delete the snapshot with the ID {id} at {CONTROL_PANEL}/images/snapshots")
        }
        Write::CreateLoadBalancer { name } => {
            format!("Create the load balancer {name} at {CONTROL_PANEL}/networking/load_balancers")
        }
        Write::Attach { balancer, droplets } => format!(
            "Add the droplet with the ID {} at {CONTROL_PANEL}/networking/load_balancers/{balancer}",
            droplets[0]
        ),
        Write::Detach { balancer, droplets } => format!(
            "Remove the droplet with the ID {} at \
             {CONTROL_PANEL}/networking/load_balancers/{balancer}",
            droplets[0]
        ),
        Write::OrderCertificate { name } => {
            format!("Add a certificate named {name} at {CONTROL_PANEL}/account/security")
        }
        Write::CreateTag { tag } => format!("Create the tag {tag} in the control panel"),
        Write::DeleteTag { tag } => format!("Delete the tag {tag} in the control panel"),
        Write::Tag { tag, droplet } => format!("Add the tag {tag} at {}", droplet_page(droplet)),
        Write::Untag { tag, droplet } => {
            format!("Remove the tag {tag} at {}", droplet_page(droplet))
        }
        Write::AddFirewallTag { firewall, tag } => format!(
            "Apply the firewall to the tag {tag} at {CONTROL_PANEL}/networking/firewalls/{firewall}"
        ),
        Write::RemoveFirewallTag { firewall, tag } => format!(
            "Remove the tag {tag} from the firewall at \
             {CONTROL_PANEL}/networking/firewalls/{firewall}"
        ),
        Write::AssignToProject { project, droplet } => {
            format!("Move the droplet with the ID {droplet} to {CONTROL_PANEL}/projects/{project}")
        }
    }
}
