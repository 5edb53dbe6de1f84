//! Checks the table and the parser. A new row needs a line in `examples`.

use jiff::Timestamp;
use proptest::prelude::*;

use super::kind::{TagKind, TagScope, TagTarget};
use crate::model::cluster::releases::release::{replaces_from_fields, running_from_fields};
use crate::model::cluster::*;

fn spec() -> ClusterSpec {
    ClusterSpec {
        name: "web".to_owned(),
        tag: "web".to_owned(),
        base_droplet: "web-base".to_owned(),
        snapshot: "web-snapshot".to_owned(),
        clone_prefix: "web".to_owned(),
        load_balancer: "web-lb".to_owned(),
        clone: CloneSpec::default(),
        logs: LogSource::default(),
        protect: Vec::new(),
        timing: Timing::default(),
    }
}

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

/// The tag of a running release, as earlier versions wrote it.
fn releasing_tag(prefix: &str, number: u32, at: Timestamp) -> String {
    format!("dropscale:releasing:{prefix}:{number}:{}", at.as_second())
}

#[test]
fn only_tags_that_this_version_cannot_read_are_unknown() {
    let backoff = Backoff { until: at(5), failures: 1, class: FailureClass::Api };
    for known in [
        PROTECT_TAG,
        &power_on_tag(DropletId(7)),
        &ownership_tag("a:b", "web-"),
        &backoff.tag("web"),
        "dropscale:leaving:web",
        "web",
        "scaling-web-soon",
    ] {
        assert!(!is_unknown_tag(known), "{known}");
    }
    for unknown in [
        "protect:1763935200",
        "claim:web:1763935200:00:host:shared",
        "pending:soon",
        "replace:5:00",
        "x",
    ] {
        assert!(is_unknown_tag(&format!("dropscale:{unknown}")), "{unknown}");
    }
}

#[test]
fn tags_of_another_prefix_are_ignored() {
    assert_eq!(CooldownTag::parse("web", "scaling-web2-1763935200"), None);
    assert_eq!(CooldownTag::parse("web", "scaling-web-"), None);
    assert_eq!(CooldownTag::parse("web", "scaling-web-soon"), None);
    assert_eq!(CooldownTag::parse("web", "scaling-web--5"), None);
    assert_eq!(Lock::parse("web", "dropscale:claim:web2:1763935200:00"), None);
}

proptest! {
    /// The prefixes are short and similar, so that one is often the start of the other.
    #[test]
    fn a_tag_belongs_to_one_prefix_only(
        own in "[a1][a1-]{0,3}",
        other in "[a1][a1-]{0,3}",
        second in prop_oneof![0..12_i64, 1_111_111_111..1_111_111_122_i64],
    ) {
        prop_assume!(own != other);
        let at = at(second);
        let nonce = Nonce::new(0x1111);
        let lock = Lock::new(at, nonce).with_host(&other);
        let backoff = Backoff { until: at, failures: 1, class: FailureClass::Api };
        prop_assert_eq!(CooldownTag::parse(&own, &CooldownTag { at }.tag(&own)), Some(CooldownTag { at }));
        prop_assert_eq!(CooldownTag::parse(&other, &CooldownTag { at }.tag(&own)), None);
        prop_assert_eq!(Lock::parse(&own, &lock.tag(&own)), Some(lock.clone()));
        prop_assert_eq!(Lock::parse(&other, &lock.tag(&own)), None);
        prop_assert_eq!(Backoff::parse(&own, &backoff.tag(&own)), Some(backoff));
        prop_assert_eq!(Backoff::parse(&other, &backoff.tag(&own)), None);
        prop_assert_eq!(Pause::parse(&own, &Pause { until: at }.tag(&own)), Some(Pause { until: at }));
        prop_assert_eq!(Pause::parse(&other, &Pause { until: at }.tag(&own)), None);
    }

    #[test]
    fn an_ownership_tag_belongs_to_one_cluster_only(
        own in ("[a1:-]{1,4}", "[a1][a1-]{0,3}"),
        other in ("[a1:-]{1,4}", "[a1][a1-]{0,3}"),
    ) {
        prop_assume!(own != other);
        let tag = ownership_tag(&own.0, &own.1);
        prop_assert_eq!(owning_cluster(&tag), Some(own.0.as_str()));
        prop_assert_ne!(tag, ownership_tag(&other.0, &other.1));
    }
}

/// A tag of each kind, as the program writes it.
fn examples(prefix: &str) -> Vec<String> {
    let at = at(1_763_935_200);
    let nonce = Nonce::new(0xdead_beef);
    let operation = OperationTag { at, nonce: nonce.for_clone(1) };
    let backoff = Backoff { until: at, failures: 2, class: FailureClass::Api };
    let version = |image| Version { image, size: "s-1vcpu-2gb".to_owned() };
    let release = Release {
        number: 7,
        state: ReleaseState::Trial,
        in_use: version(1),
        other: version(2),
        has_extra: true,
    };
    vec![
        ownership_tag("web", prefix),
        PROTECT_TAG.to_owned(),
        format!("{SERVING}web"),
        DETACHED_TAG.to_owned(),
        Lock::new(at, nonce).with_host("bastion").tag(prefix),
        CooldownTag { at }.tag(prefix),
        operation.pending(),
        operation.adding(),
        preparation_tag(prefix, std::time::Duration::from_secs(45)),
        UNPREPARED_TAG.to_owned(),
        operation.preparing(),
        UNCHECKED_TAG.to_owned(),
        operation.unconfirmed(),
        operation.draining(),
        operation.finishing(),
        operation.last_check(),
        DRAIN_FAILED_TAG.to_owned(),
        legacy::leaving_tag("web"),
        ROLLING_TAG.to_owned(),
        REBOOTING_TAG.to_owned(),
        REHEARSAL_TAG.to_owned(),
        super::rehearsal::FillTag { until: at, number: 7 }.tag(prefix),
        power_on_tag(DropletId(7)),
        super::tag::extending_tag("web", prefix),
        release.tag(prefix),
        deploying_tag(prefix, 7, at),
        renewing_tag(prefix, 7, at),
        releasing_tag(prefix, 7, at),
        backoff.tag(&format!("{prefix}_release")),
        MilestoneTag { milestone: Milestone::BaseReturned, release: 7, at }.tag(prefix),
        MilestoneTag { milestone: Milestone::Busy, release: 7, at }.tag(prefix),
        replaces_tag(DropletId(9), at),
        SnapshotProof::new(DropletId(7), 2, "web-1").approval_tag(prefix, 7, at),
        RETIRED_TAG.to_owned(),
        Pause { until: at }.tag(prefix),
        Reservation::new(at, Nonce::new(7), "bastion").tag(prefix),
        LockRequest::new(at, Urgency::Rollback, Nonce::new(7), "bastion").tag(prefix),
        LearnedLimit::new(
            at,
            std::time::Duration::from_hours(25),
            45.25,
            Certainty::Confirmed,
            "s-1vcpu-2gb",
        )
        .tag(prefix),
        LimitReset { at }.tag(prefix),
        DetachRecord { at, is_of_base: true }.tag(prefix),
        TemporaryLimits { at, until: at, min: 2, max: 0 }.tag(prefix),
        backoff.tag(prefix),
        format!("dropscale-failed:{prefix}:finish:5:65:185:2:refused:delete:7-9:422:It_is_locked"),
        ScalerHeartbeat::new(at, true, (2, 12), "bastion").tag(prefix),
        SingleRun { at, host: "bastion".to_owned() }.tag(prefix),
        ScalingRecord::new(at, (3, 6), RecordedReason::word("manual"), "bastion").tag(prefix),
        format!("dropscale-work:{prefix}:5-250:07:reboot:2-8-1-0a:9-done:7-9:web003:ci-7"),
        ReleaseRecord::implied(&release, at).tag(prefix),
        format!("dropscale-caveats:{prefix}:7:{}:412:9000:ohsuc12", at.as_second()),
        SnapshotRequest::new(DropletId(7), at, "web-1").tag(prefix),
        SnapshotProof::new(DropletId(7), 2, "web-1").tag(prefix),
    ]
}

#[test]
fn what_is_written_for_each_row_is_valid_and_is_read_back() {
    let examples = examples("web-");
    assert_eq!(examples.len(), TagKind::all().count());
    for (text, kind) in examples.iter().zip(TagKind::all()) {
        assert!(
            text.len() <= MAX_TAG_LENGTH
                && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-:".contains(&b))
        );
        let tag = Tag::parse(text).unwrap();
        assert_eq!((tag.kind.start, tag.kind.scope), (kind.start, kind.scope), "{text}");
        let prefix = tag.prefix.unwrap_or_default();
        let written = match tag.value {
            TagValue::Preparation(time) => preparation_tag(prefix, time),
            TagValue::Flag | TagValue::Leaving => continue,
            TagValue::Ownership { cluster, prefix } => ownership_tag(cluster, prefix),
            TagValue::Lock(lock) => lock.tag(prefix),
            TagValue::CooldownTag(cooldown_tag) => cooldown_tag.tag(prefix),
            TagValue::Pending(operation) => operation.pending(),
            TagValue::Adding(operation) => operation.adding(),
            TagValue::Draining(operation) => operation.draining(),
            TagValue::Finishing(operation) => operation.finishing(),
            TagValue::Preparing(operation) => operation.preparing(),
            TagValue::Unconfirmed(operation) => operation.unconfirmed(),
            TagValue::LastCheck(operation) => operation.last_check(),
            TagValue::Fill(fill) => fill.tag(prefix),
            TagValue::Pause(pause) => pause.tag(prefix),
            TagValue::Reservation(hold) => hold.tag(prefix),
            TagValue::Waiting(request) => request.tag(prefix),
            TagValue::LearnedLimit(limit) => limit.tag(prefix),
            TagValue::LimitReset(reset) => reset.tag(prefix),
            TagValue::DetachRecord(detach) => detach.tag(prefix),
            TagValue::Limits(limits) => limits.tag(prefix),
            TagValue::Backoff(backoff) => backoff.tag(prefix),
            TagValue::Failure(record) => record.tag(prefix),
            TagValue::ScalerHeartbeat(heartbeat) => heartbeat.tag(prefix),
            TagValue::SingleRun(run) => run.tag(prefix),
            TagValue::Release(release) => release.tag(prefix),
            TagValue::Releasing(number, at) if text.contains("deploying") => {
                deploying_tag(prefix, number, at)
            }
            TagValue::Releasing(number, at) if text.contains("renewing") => {
                renewing_tag(prefix, number, at)
            }
            TagValue::Releasing(number, at) => releasing_tag(prefix, number, at),
            TagValue::ReleaseBackoff(backoff) => backoff.tag(&format!("{prefix}_release")),
            TagValue::Milestone(milestone) => milestone.tag(prefix),
            TagValue::Replaces(droplet, at) => replaces_tag(droplet, at),
            TagValue::ScalingRecord(record) => record.tag(prefix),
            TagValue::WorkRecord(record) => record.tags(prefix).concat(),
            TagValue::ReleaseRecord(record) => record.tag(prefix),
            TagValue::Caveats(caveats) => caveats.tag(prefix),
            TagValue::ApprovedDeletion { release, started_at, proof } => {
                proof.approval_tag(prefix, release, started_at)
            }
            TagValue::SnapshotRequest(request) => request.tag(prefix),
            TagValue::SnapshotProof(proof) => proof.tag(prefix),
        };
        assert_eq!(&written, text);
    }
}

#[test]
fn the_columns_of_a_row_agree() {
    for kind in TagKind::all() {
        assert_eq!(
            kind.is_removed_by(Remover::Undo),
            kind.scope != TagScope::Droplet,
            "{}",
            kind.start
        );
        assert!(!kind.shows(Sign::Base) || kind.target == TagTarget::Base, "{}", kind.start);
    }
}

/// How the lists before the table answered for a tag, in the cluster `web` with the prefix `web`.
/// Other machines still answer like this, so it does not learn new kinds.
struct HandKept<'a>(&'a str);

impl HandKept<'_> {
    fn has(&self, start: &str, prefix: &str, is_valid: fn(&str) -> bool) -> bool {
        self.0.strip_prefix(&format!("{start}{prefix}:")).is_some_and(is_valid)
    }

    fn is_operation(&self, starts: &[&str]) -> bool {
        starts
            .iter()
            .any(|start| self.0.strip_prefix(start).and_then(OperationTag::from_fields).is_some())
    }

    fn is_unfinished(&self) -> bool {
        self.is_operation(&[
            "dropscale:pending:",
            "dropscale:adding:",
            "dropscale:draining:",
            "dropscale:finishing:",
        ])
    }

    fn is_cooldown_tag(&self) -> bool {
        self.0.strip_prefix("scaling-web-").and_then(super::fields::parse_unix_seconds).is_some()
    }

    fn is_lock(&self, prefix: &str) -> bool {
        self.has("dropscale:claim:", prefix, |rest| Lock::from_fields(rest).is_some())
    }

    fn is_backoff(&self, prefix: &str) -> bool {
        self.has("dropscale:backoff:", prefix, |rest| Backoff::from_fields(rest).is_some())
    }

    fn is_pause_or_limits(&self, prefix: &str) -> bool {
        self.has("dropscale:pause:", prefix, |rest| {
            super::fields::parse_unix_seconds(rest).is_some()
        }) || self
            .has("dropscale:limits:", prefix, |rest| TemporaryLimits::from_fields(rest).is_some())
    }

    fn is_releasing(&self, prefix: &str) -> bool {
        let is_valid = |rest: &str| running_from_fields(rest).is_some();
        self.has("dropscale:deploying:", prefix, is_valid)
            || self.has("dropscale:releasing:", prefix, is_valid)
    }

    fn is_release(&self) -> bool {
        self.has("dropscale-release:", "web", |rest| Release::from_fields(rest).is_some())
    }

    fn is_record(&self) -> bool {
        self.has("dropscale-deploy:", "web", |rest| ReleaseRecord::from_fields(rest).is_some())
    }

    fn is_heartbeat(&self) -> bool {
        self.has("dropscale-seen:", "web", |rest| ScalerHeartbeat::from_fields(rest).is_some())
    }

    fn is_replaces(&self) -> bool {
        self.0.strip_prefix("dropscale-replaces:").and_then(replaces_from_fields).is_some()
    }

    fn owning_cluster(&self) -> Option<&str> {
        Some(self.0.strip_prefix("dropscale:clone:")?.rsplit_once(':')?.0)
    }

    fn is_reserved(&self) -> bool {
        let starts = ["release", "deploy", "replaces", "serving", "seen", "log", "check"]
            .map(|it| format!("dropscale-{it}:"));
        let whole = ["detached", "drain-failed", "retired", "rolling", "rebooting", "rehearsal"]
            .map(|it| format!("dropscale-{it}"));
        let mut starts = starts.iter().map(String::as_str).chain(["dropscale:", "scaling-"]);
        starts.any(|start| self.0.starts_with(start)) || whole.iter().any(|tag| tag == self.0)
    }

    fn is_unknown(&self) -> bool {
        let prefix = self.0.split(':').nth(2).unwrap_or_default();
        let is_known = self.0 == PROTECT_TAG
            || self.owning_cluster().is_some()
            || self.0.starts_with("dropscale:leaving:")
            || self.is_unfinished()
            || self.is_lock(prefix)
            || self.is_backoff(prefix)
            || self.is_pause_or_limits(prefix)
            || self.is_releasing(prefix)
            || prefix.parse().is_ok_and(|id| self.0 == power_on_tag(DropletId(id)));
        self.0.starts_with("dropscale:") && !is_known
    }

    fn is_base(&self) -> bool {
        let is_waiting =
            self.is_cooldown_tag() || self.is_backoff("web") || self.is_pause_or_limits("web");
        is_waiting || self.is_lock("web") || self.is_release() || self.is_releasing("web")
    }

    fn is_lasting(&self) -> bool {
        self.is_release()
            || self.is_record()
            || self.is_releasing("web")
            || self.is_pause_or_limits("web")
    }

    fn is_removed_by_adopt(&self) -> bool {
        let is_leaving = self.0.starts_with("dropscale:leaving:");
        self.is_unfinished() || self.is_replaces() || is_leaving || self.0 == DRAIN_FAILED_TAG
    }

    fn is_written_by_operation(&self) -> bool {
        let is_on_clone =
            self.is_unfinished() || self.is_operation(&["dropscale-check:"]) || self.is_replaces();
        is_on_clone
            || self.is_lock("web")
            || self.is_cooldown_tag()
            || self.is_releasing("web")
            || self.is_heartbeat()
    }

    fn has_deadline(&self) -> bool {
        self.is_backoff("web") || self.is_backoff("web_release") || self.is_pause_or_limits("web")
    }

    fn names_prefix(&self) -> bool {
        let is_log =
            self.has("dropscale-log:", "web", |rest| ScalingRecord::from_fields(rest).is_some());
        self.is_base()
            || self.is_record()
            || self.is_heartbeat()
            || is_log
            || self.is_backoff("web_release")
    }

    fn names_cluster(&self) -> bool {
        let tags = ["dropscale:clone:web:web", "dropscale-serving:web", "dropscale:leaving:web"];
        tags.iter().any(|own| own.eq_ignore_ascii_case(self.0))
    }
}

/// Cuts a tag, or removes or inserts a few characters.
fn damage(tag: &mut String, rng: &mut fastrand::Rng) {
    let at = rng.usize(..=tag.len());
    match rng.u8(..4) {
        0 => tag.truncate(at),
        1 => tag.replace_range(at..tag.len().min(at + rng.usize(1..4)), ""),
        place => {
            let piece = rng.choice([":", "-", "0", "7", "x", "W", "_release", ":web"]).unwrap();
            tag.insert_str(if place == 2 { at } else { tag.len() }, piece);
        }
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_table_answers_like_the_lists_before_it() {
    let spec = spec();
    let mut rng = fastrand::Rng::with_seed(1);
    let mut examples = ["web", "web", "web-", "we", "web-1"].map(examples).concat();
    examples.retain(|text| HandKept(text).is_reserved() && !HandKept(text).is_unknown());
    // The tag of a single run is newer than the lists, but starts like a heartbeat.
    examples.retain(|text| !text.contains(":once:"));
    assert_eq!(examples.len(), 5 * 29);
    for _ in 0..20_000 {
        let mut text = rng.choice(&examples).unwrap().clone();
        (0..rng.u8(..3)).for_each(|_| damage(&mut text, &mut rng));
        let old = HandKept(&text);
        let tag = Tag::of("web", &text);
        let is = |question: fn(&Tag<'_>) -> bool| tag.as_ref().is_some_and(question);
        assert_eq!(is_reserved_tag(&text), old.is_reserved(), "{text}");
        assert_eq!(is_unknown_tag(&text), old.is_unknown(), "{text}");
        assert_eq!(owning_cluster(&text), old.owning_cluster(), "{text}");
        assert_eq!(OperationTag::is_unfinished(&text), old.is_unfinished(), "{text}");
        assert_eq!(
            Backoff::parse("web_release", &text).is_some(),
            old.is_backoff("web_release"),
            "{text}"
        );
        assert_eq!(spec.is_base_tag(&text), old.is_base(), "{text}");
        assert_eq!(spec.is_named_by_tag(&text), old.names_cluster(), "{text}");
        assert_eq!(spec.is_named_by_prefix(&text), old.names_prefix(), "{text}");
        assert_eq!(is(|tag| tag.kind.shows(Sign::Lasting)), old.is_lasting(), "{text}");
        assert_eq!(
            is(|tag| tag.kind.is_removed_by(Remover::Adopt)),
            old.is_removed_by_adopt(),
            "{text}"
        );
        assert_eq!(
            is(|tag| matches!(tag.value.time(), Some(TagTime::Written(_)))),
            old.is_written_by_operation(),
            "{text}"
        );
        assert_eq!(
            is(|tag| matches!(tag.value.time(), Some(TagTime::Until(_)))),
            old.has_deadline(),
            "{text}"
        );
        let is_cleaned_up =
            old.is_written_by_operation() || old.has_deadline() || text == DRAIN_FAILED_TAG;
        assert_eq!(is(|tag| tag.kind.is_removed_by(Remover::CleanUp)), is_cleaned_up, "{text}");
    }
}
