use std::slice;

use fastrand::Rng;

use super::*;
use crate::model::cluster::WorkEnd;

const DAY_S: i64 = 86_400;

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(1_780_000_000 + second).unwrap()
}

fn scaling(second: i64, counts: (usize, usize), names: &[&str]) -> ScalingRecord {
    let (from, to) = counts;
    let tag = format!("dropscale-log:web:{}:{from}:{to}:cpu-40-60:bastion", at(second).as_second());
    ScalingRecord::parse("web", &tag).unwrap().with_droplets(names)
}

fn start(scaling: &ScalingRecord, nonce: u64, ids: &[u64]) -> WorkRecord {
    WorkRecord {
        droplets: ids.iter().copied().map(DropletId).collect(),
        name: format!("web00{}", ids[0] % 10),
        ..WorkRecord::of_scaling(scaling, Nonce::new(nonce))
    }
}

fn ended(record: WorkRecord, second: i64, result: WorkResult) -> WorkRecord {
    WorkRecord { end: Some(WorkEnd { at: at(second), result }), ..record }
}

/// Makes the ledger from the tags of these records, as another machine would.
fn ledger(scalings: &[ScalingRecord], work: &[WorkRecord]) -> Ledger {
    let mut tags: Vec<String> = work.iter().flat_map(|record| record.tags("web")).collect();
    tags.extend(scalings.iter().map(|record| record.tag("web")));
    let names = || tags.iter().map(String::as_str);
    Ledger::new(Records {
        scalings: ScalingRecord::parse_all("web", names()),
        work: WorkRecord::parse_all("web", names()),
        ..Records::default()
    })
}

fn sentences(ledger: &Ledger) -> Vec<String> {
    ledger.entries().iter().map(|entry| entry.describe(Length::Full)).collect()
}

#[derive(Debug, Clone, PartialEq)]
struct Line {
    operation: Option<Nonce>,
    part_of: Vec<Nonce>,
}

impl Line {
    fn new(operation: Option<u64>, part_of: &[u64]) -> Self {
        let part_of = part_of.iter().copied().map(Nonce::new).collect();
        Self { operation: operation.map(Nonce::new), part_of }
    }
}

impl Detail for Line {
    fn operation(&self) -> Option<&Nonce> {
        self.operation.as_ref()
    }

    fn part_of(&self) -> &[Nonce] {
        &self.part_of
    }
}

#[test]
fn a_sentence_begins_with_the_verb_of_its_result() {
    let removal = scaling(0, (9, 7), &["web008", "web006"]);
    let result = |ids: &[u64], result| ended(start(&removal, 1, ids), 60, result);
    let cases = [
        (vec![], "Started removing web006, web008 (9 → 7): CPU 40%, target 60%"),
        (
            vec![result(&[6, 8], WorkResult::Done)],
            "Removed web006, web008 (9 → 7): CPU 40%, target 60%",
        ),
        (
            vec![result(&[6], WorkResult::Done), result(&[8], WorkResult::Refused)],
            "Removed web006 (9 → 7 was planned): CPU 40%, target 60%",
        ),
        (vec![result(&[6, 8], WorkResult::Refused)], "Did not remove web006, web008"),
    ];
    for (work, sentence) in cases {
        let ledger = ledger(slice::from_ref(&removal), &work);
        assert_eq!(sentences(&ledger), [sentence]);
        assert_eq!(ledger.entries()[0].author(), "autoscaling on bastion");
    }
}

#[test]
fn one_failed_clone_fails_an_addition_whoever_has_finished_the_others() {
    let addition = scaling(0, (4, 6), &["web005", "web006"]);
    let work = [
        ended(start(&addition, 1, &[5]), 90, WorkResult::Failed),
        ended(start(&addition, 1, &[6]), 900, WorkResult::Done),
    ];
    assert_eq!(
        sentences(&ledger(&[addition], &work)),
        ["Failed to add web005 (4 → 6 was planned)"]
    );
}

#[test]
fn a_failed_addition_of_version_0_14_keeps_its_row() {
    let tag =
        "dropscale-work:web:1780000000-0:000000006a18a500:add::1780000090-failed:5:web005:bastion";
    let work = WorkRecord::parse_all("web", [tag]);
    assert!(!work[0].tags("web")[0].contains(":add:"), "that version takes it for a failure");
    assert_eq!(
        sentences(&ledger(&[scaling(0, (4, 5), &["web005"])], &work)),
        ["Failed to add web005"]
    );
}

#[test]
fn a_removal_has_requested_its_actions_however_long_it_took_but_no_others() {
    let removal = scaling(0, (3, 1), &["web006", "web008"]);
    let work = [
        start(&removal, 1, &[6, 8]),
        ended(start(&removal, 1, &[6]), 3 * DAY_S, WorkResult::Done),
        ended(start(&removal, 1, &[8]), 60, WorkResult::Refused),
    ];
    let ledger = ledger(&[removal], &work);
    let is_ours =
        |id, action, second| ledger.requester(DropletId(id), action, at(second)).is_some();

    assert!(is_ours(6, "shutdown", 3 * DAY_S - 20) && is_ours(6, "destroy", 3 * DAY_S));
    assert!(!is_ours(6, "reboot", DAY_S) && !is_ours(6, "shutdown", -60));
    assert!(!is_ours(7, "destroy", 30) && !is_ours(8, "destroy", 4 * DAY_S));
}

#[test]
fn killed_work_has_requested_no_action_after_the_end_of_its_lock() {
    let tasks = [
        (Task::Reboot, "reboot"),
        (Task::PowerCycle, "power_cycle"),
        (Task::PowerOn, "power_on"),
        (Task::Reboot, "power_on"),
        (Task::PowerCycle, "power_on"),
    ];
    for (task, action) in tasks {
        let start = WorkRecord::new(at(0), Nonce::new(1), task, "ci-7");
        let record = WorkRecord { droplets: vec![DropletId(6)], name: "web006".into(), ..start };
        let killed = ledger(&[], slice::from_ref(&record));
        let running = BTreeSet::from([record.nonce.clone()]);
        let running = Ledger::new(Records { work: vec![record], running, ..Records::default() });
        let is_of = |it: &Ledger, second| it.requester(DropletId(6), action, at(second)).is_some();

        assert!(is_of(&killed, 70) && is_of(&running, 600), "{action}");
        assert!(!is_of(&killed, 600) && !is_of(&killed, 3 * DAY_S), "{action}");
    }
}

#[test]
fn a_recovery_is_a_detail_of_each_operation_that_it_continues() {
    let additions = [scaling(0, (3, 4), &["web004"]), scaling(5, (4, 5), &["web005"])];
    let work = [start(&additions[0], 1, &[4]), start(&additions[1], 2, &[5])];
    let lines = [
        Line::new(Some(9), &[]),
        Line::new(Some(9), &[1]),
        Line::new(Some(9), &[1, 2]),
        Line::new(None, &[2]),
        Line::new(None, &[2, 7]),
        Line::new(Some(8), &[]),
        Line::new(Some(8), &[]),
        Line::new(None, &[]),
    ];
    let groups = ledger(&additions, &work).fold(&lines);
    let counts: Vec<_> = groups.iter().map(|it| (it.entry.is_some(), it.details.len())).collect();
    assert_eq!(counts, [(true, 3), (true, 3), (false, 1), (false, 2), (false, 1)]);
}

#[test]
fn overlapping_operations_on_droplets_of_one_name_keep_one_entry_each() {
    for seed in 0..100 {
        let mut rng = Rng::with_seed(seed);
        let mut scalings = Vec::new();
        let mut work = Vec::new();
        let mut lines = Vec::new();
        let count = rng.u64(1..20);
        for nonce in 1..=count {
            let second = i64::try_from(nonce).unwrap() * 3 + rng.i64(0..3);
            let counts = if rng.bool() { (3, 5) } else { (5, 3) };
            let record = scaling(second, counts, &["web001", "web002"]);
            for id in [nonce * 10 + 1, nonce * 10 + 2] {
                let end = second + rng.i64(0..2 * DAY_S);
                work.push(ended(start(&record, nonce, &[id]), end, WorkResult::Done));
            }
            scalings.push(record);
            lines.extend([Line::new(Some(nonce), &[]), Line::new(Some(100 + nonce), &[nonce])]);
        }
        rng.shuffle(&mut work);
        rng.shuffle(&mut lines);

        let groups = ledger(&scalings, &work).fold(&lines);
        assert_eq!(groups.len(), scalings.len(), "seed {seed}");
        for (nonce, (group, scaling)) in (1..).zip(groups.iter().zip(&scalings)) {
            let entry = group.entry.as_ref().unwrap();
            assert_eq!((&entry.id, entry.scaling()), (&Nonce::new(nonce), Some(scaling)));
            assert_eq!(entry.droplets, [nonce * 10 + 1, nonce * 10 + 2].map(DropletId));
            assert_eq!((entry.result(), group.details.len()), (Some(WorkResult::Done), 2));
        }
    }
}

#[test]
fn a_busy_day_of_scalings_pushes_out_no_record_of_a_person() {
    let reboot = WorkRecord::new(at(0), Nonce::new(0), Task::Reboot, "ci-7");
    let mut records = vec![reboot.clone()];
    for number in 1..=400_u16 {
        records.push(start(&scaling(number.into(), (3, 4), &["web004"]), number.into(), &[4]));
    }
    let kept = WorkRecord::kept(records, at(DAY_S));
    assert_eq!((&kept[0], kept.len()), (&reboot, 151));
}

#[test]
fn the_tag_of_a_clone_names_its_first_operation_through_any_number_of_recoveries() {
    let first = Nonce::new(7);
    for index in [0, 255, 256] {
        let mut nonce = first.for_clone(index);
        for recovery in [8, 9].map(Nonce::new) {
            nonce = recovery.for_clone(index).continuing(&nonce.origin());
            assert!(nonce.is_of(&recovery) && !nonce.is_of(&first));
            assert_eq!(nonce.origin(), first);
        }
    }
}
