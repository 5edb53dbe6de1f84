//! Looks at the base droplet and at the account before anything is created.

use super::Init;
use super::https::Https;
use super::questions::ask_yes;
use crate::app::commands::start::survey::{checklist, print_lines};
use crate::app::program::console::safe;
use crate::app::program::exit::{Exit, Failure};
use crate::control::doctor::{
    Balancer, CloneIdentity, Survey, SurveyLogin, Unchecked, UserSource, check_access,
};
use crate::control::setup::{Proposal, Wanted};
use crate::io::cloud::NewLoadBalancer;
use crate::model::cluster::{
    FirewallExtension, HealthCheck, LoadBalancer, Membership, advise, ownership_tag,
};
use crate::model::survey::{Endpoint, Finding, Forwarding, REMEDIES_PAGE, SurveyReport, Topic};
use crate::util::advice::dropscale;
use crate::util::ink::Ink;

impl Init<'_> {
    /// Surveys the base droplet and shows the result. `firewalls` are those that the plan extends
    /// to clones.
    pub(super) async fn survey(
        &self,
        proposal: &Proposal,
        https: &Https,
        firewalls: Option<&FirewallExtension>,
    ) -> Result<Survey, Failure> {
        let base = &proposal.base;
        let mut survey = if self.may_log_in(&base.name)? {
            let text = safe(&format!("Surveying {} …", base.name), self.console.style);
            let _surveying = self.console.working_on(&text, None);
            let balancer = balancer(proposal, https);
            let login = SurveyLogin {
                ssh: &self.ssh,
                may_use_sudo: self.args.sudo,
                user_source: UserSource::Flag,
            };
            Survey::of_base(login, &self.client, base, balancer, &https.domains, None).await
        } else {
            Survey::without_login(
                base,
                advise!("Pass --ssh, or run {} later", dropscale("doctor --ssh")),
            )
        };

        if survey.facts.is_some()
            && let Wanted::Found(snapshot) = &proposal.snapshot
        {
            let reason = format!("clones come from {}, which may differ", snapshot.name);
            survey.report.add_gap(Topic::Snapshot, &reason, "Take a new one with --snapshot NAME");
        }
        self.check_account(proposal, firewalls, &mut survey.report).await;

        let flags = self.command_flags(proposal);
        survey.report.complete_remedies(|remedy| flags.add_to(remedy));

        if self.console.is_interactive() {
            self.show_checklist(&survey)?;
        } else {
            print_lines(&survey, self.console);
        }
        self.review_findings(&survey)?;
        Ok(survey)
    }

    /// Lets a person decide about any finding. A script stops at a danger, and if the survey could
    /// not look for one, because `--yes` does not accept a loss of data.
    fn review_findings(&self, survey: &Survey) -> Result<(), Failure> {
        if self.choices.can_ask(self.console) {
            if survey.report.findings.is_empty() || self.global.dry_run {
                return Ok(());
            }
            return self.console.confirm("Continue anyway?");
        }

        let Some(refusal) = reason_to_stop(survey) else { return Ok(()) };
        if self.global.dry_run {
            self.warn(&format!("without --dry-run, this would stop, because {refusal}"));
            return Ok(());
        }
        Err(Failure::new(Exit::Refused, refusal))
    }

    fn may_log_in(&self, name: &str) -> Result<bool, Failure> {
        if self.args.asks_for_survey() {
            return Ok(true);
        }
        // A simulator invents its addresses, which may belong to someone else.
        if self.args.ssh == Some(false) || self.existing.api_url.is_loopback() {
            return Ok(false);
        }
        if !self.choices.can_ask(self.console) {
            return Ok(self.args.yes);
        }
        let question =
            format!("Log in to {name} to see whether it can be cloned? This only reads.");
        ask_yes(&safe(&question, self.console.style), self.console)
    }

    /// Reports firewalls and databases that admit the base droplet, but would refuse its clones.
    async fn check_account(
        &self,
        proposal: &Proposal,
        extension: Option<&FirewallExtension>,
        report: &mut SurveyReport,
    ) {
        let extended = extension.iter().flat_map(|extension| &extension.firewalls);
        let extended: Vec<&str> = extended.map(|firewall| firewall.id.as_str()).collect();
        let access =
            check_access(&self.client, &proposal.base, &clone_identity(proposal), &extended).await;
        if let Some(unchecked) = &access.unchecked_addresses {
            add_unchecked(Topic::Firewalls, unchecked, report);
        }

        let parts = [
            (Topic::Firewalls, access.firewalls),
            (Topic::Firewalls, access.load_balancers),
            (Topic::Databases, access.databases),
        ];
        for (topic, result) in parts {
            match result {
                Ok(found) => report.findings.extend(found.into_iter().map(|diagnosis| Finding {
                    topic,
                    evidence: diagnosis.problem.plain(),
                    consequence: diagnosis.consequence.plain(),
                    remedy: diagnosis.solution,
                    danger: None,
                })),
                Err(unchecked) => add_unchecked(topic, &unchecked, report),
            }
        }
        report.conclude(Topic::Firewalls, "found no rule that leaves clones out");
        report.conclude(Topic::Databases, "found no managed database that refuses clones");
    }

    fn show_checklist(&self, survey: &Survey) -> Result<(), Failure> {
        let style = self.console.style;
        self.console.print(&format!("{}\n", checklist(&survey.report, style)))?;
        if survey.report.findings.is_empty() {
            return Ok(());
        }

        let verdict = safe(&format!("{} is not ready to be cloned.", survey.droplet.name), style);
        let verdict = style.paint(Ink::Bad, &verdict);
        self.console.print(&format!(
            "{verdict} This run has created nothing yet.\nHow to fix each point: {REMEDIES_PAGE}\n"
        ))
    }
}

fn reason_to_stop(survey: &Survey) -> Option<String> {
    let name = &survey.droplet.name;
    if let Some(error) = &survey.error {
        return Some(format!(
            "{name} may have a database or uploads that clones would lose, and the survey could \
             not run: {}. To log in as another user, pass --ssh-user NAME. To skip the survey, \
             pass --ssh=false",
            error.to_string().trim_end_matches('.')
        ));
    }

    let dangers = survey.report.findings.iter().filter(|finding| finding.danger.is_some());
    let evidence: Vec<&str> = dangers.map(|finding| finding.evidence.as_str()).collect();
    if evidence.is_empty() {
        return None;
    }
    Some(format!(
        "{name} is not ready to be cloned: {}. Fix that as {REMEDIES_PAGE} explains. If the survey \
         is wrong, pass --ssh=false to skip it",
        evidence.join("; ")
    ))
}

fn balancer<'a>(proposal: &'a Proposal, https: &Https) -> Balancer<'a> {
    if !proposal.needs_load_balancer {
        return Balancer::None;
    }
    match &proposal.load_balancer {
        Wanted::Found(balancer) => Balancer::Existing(balancer),
        Wanted::Missing(new) => Balancer::Planned(Forwarding {
            site: Some(Endpoint { port: new.port, uses_tls: false }),
            health_check: Some(HealthCheck {
                protocol: "http".to_owned(),
                port: new.port,
                path: new.health_path.clone(),
            }),
            offers_https: https.certificate.is_some(),
            certificate_names: match &https.certificate {
                Some(Wanted::Found(certificate)) => certificate.domains.clone(),
                Some(Wanted::Missing(ordered)) => ordered.domains.clone(),
                None => Vec::new(),
            },
            uses_proxy_protocol: false,
            is_planned: true,
        }),
    }
}

/// Returns the tag by which the load balancer selects its droplets.
fn selected_tag(balancer: &Wanted<LoadBalancer, NewLoadBalancer>) -> Option<String> {
    match balancer {
        Wanted::Missing(new) => Some(new.tag.clone()),
        Wanted::Found(balancer) => match &balancer.membership {
            Membership::ByTag(tag) => Some(tag.clone()),
            Membership::ById => None,
        },
    }
}

pub(super) fn clone_identity(proposal: &Proposal) -> CloneIdentity {
    let balancer_tag =
        if proposal.needs_load_balancer { selected_tag(&proposal.load_balancer) } else { None };
    CloneIdentity {
        cluster_tag: proposal.tag.clone(),
        tags: vec![proposal.tag.clone()],
        ownership_tag: ownership_tag(&proposal.tag, &proposal.clone_prefix),
        balancer_tag,
        is_in_base_network: true,
    }
}

fn add_unchecked(topic: Topic, unchecked: &Unchecked, report: &mut SurveyReport) {
    if let Some(scope) = unchecked.missing_scope() {
        report.add_gap(
            topic,
            &format!("the token lacks {scope}"),
            "Use a token with that scope once, here or for `doctor`",
        );
    } else {
        let reason = format!("cannot read {}: {}", unchecked.part.name(), unchecked.error);
        report.add_gap(topic, &reason, advise!("{} checks this, too", dropscale("doctor")));
    }
}
