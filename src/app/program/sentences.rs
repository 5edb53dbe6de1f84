//! Every sentence that is put together from the words of an operation, for each kind and with one and
//! three droplets. Read the snapshot aloud when it changes.

use std::fmt::Write;
use std::sync::Arc;

use crossterm::event::{Event, KeyCode};
use ratatui::Terminal;
use ratatui::backend::TestBackend;
use ratatui::buffer::Cell;

use super::unfinished::{not_sent, unfinished};
use crate::control::scaling::{
    Change, CloneProgress, Kind, Operation, OperationState, Outcome, PlanOptions, Selection,
};
use crate::control::worker::{
    AppState, Command, ConfirmedReplacement, EventKind, WaitingChange, Workload,
};
use crate::io::cloud::RebootMethod;
use crate::model::cluster::{Advice, DropletId, Nonce, Reservation};
use crate::model::policy::Refusal;
use crate::tui::App;
use crate::tui::fixtures::{self, BASE, Fixture};
use crate::util::text::capitalize;

/// Each kind, with the numbers of droplets that it can work on.
const KINDS: [(Kind, &[u64]); 13] = [
    (Kind::Up, &[1, 3]),
    (Kind::Down, &[1, 3]),
    (Kind::RemoveIdle, &[1, 3]),
    (Kind::Recover, &[1, 3]),
    (Kind::Detach, &[1]),
    (Kind::Attach, &[1, 3]),
    (Kind::PowerOn, &[1]),
    (Kind::Reboot, &[1]),
    (Kind::PowerCycle, &[1]),
    (Kind::Deploy, &[0]),
    (Kind::ReleaseStep, &[1, 3]),
    (Kind::Roll, &[1, 3]),
    (Kind::Limit, &[0]),
];

fn clone(number: u64) -> DropletId {
    DropletId(BASE.0 + number)
}

/// Returns a cluster in which an operation has just started on web002 and the following clones.
fn during(kind: Kind, count: u64) -> AppState {
    let progress = |number| CloneProgress {
        droplet: Some(clone(number)),
        name: Some(format!("web{number:03}")),
        ..CloneProgress::default()
    };
    let mut state = Fixture::new(6).manual().build();
    state.clusters[0].operation = Some(Arc::new(OperationState {
        nonce: Nonce::new(1),
        kind,
        reason: String::new(),
        started_at: fixtures::now(),
        clones: (2..2 + count).map(progress).collect(),
        outcome: None,
        ended_at: None,
    }));
    state
}

/// Returns the rows of the screen after some keys.
fn screen(state: &AppState, keys: &str) -> Vec<String> {
    let mut app = App::open(Arc::new(state.clone()), fixtures::options(), |_, _| {
        Err(crate::tui::CommandError::Unknown)
    });
    let mut terminal = Terminal::new(TestBackend::new(100, 20)).unwrap();
    terminal.draw(|frame| app.draw(frame)).unwrap();
    for key in keys.chars() {
        app.handle_input(&Event::Key(KeyCode::Char(key).into()));
    }
    terminal.draw(|frame| app.draw(frame)).unwrap();
    let rows = terminal.backend().buffer().content.chunks(100);
    rows.map(|cells| cells.iter().map(Cell::symbol).collect()).collect()
}

/// Returns the paragraph of a dialog that starts with a text.
fn paragraph(rows: &[String], start: &str) -> String {
    let first = rows.iter().position(|row| row.contains(start)).unwrap();
    let column = rows[first].split(start).next().unwrap().chars().count();
    let mut lines = Vec::new();
    for row in &rows[first..] {
        let line: String = row.chars().skip(column).take_while(|it| *it != '│').collect();
        if line.trim().is_empty() {
            break;
        }
        lines.push(line.trim().to_owned());
    }
    lines.join(" ")
}

fn sentences_of_kind(kind: Kind) -> Vec<String> {
    let droplet = None;
    let ended = |outcome| EventKind::OperationEnded { kind, droplet, outcome };
    let events = [
        EventKind::OperationStarted { kind, droplet, reason: "REASON".into() },
        ended(Outcome::Done("RESULT".into())),
        ended(Outcome::Refused("REASON".into())),
        ended(Outcome::Failed("ERROR".into())),
        EventKind::OperationDropped(kind),
    ];

    let mut lines = vec![format!("dialog    {}? [{}]", kind.words().title, kind.words().button)];
    lines.extend(events.iter().map(|event| format!("event     {}", event.text().plain())));
    lines.push(format!("history   {} before it started", kind.describe_fate("cancelled")));
    lines.push(format!("incident  {}", capitalize(&kind.describe_failure())));
    lines
}

fn sentences_of_operation(kind: Kind, count: u64) -> Vec<String> {
    let state = during(kind, count);
    let headline = screen(&state, "")[2].trim().split("  ").next().unwrap().to_owned();
    let quit = paragraph(&screen(&state, "q"), "dropscale is still");
    let exit = unfinished(&state, &state).iter().map(Advice::plain).collect::<String>();
    let first_sentence = |text: &str| text.split(". ").next().unwrap().to_owned();
    vec![
        format!("headline  {headline}"),
        format!("next      {}", paragraph(&screen(&state, "jb"), "Starts ")),
        format!("quit      {}", first_sentence(&quit)),
        format!("exit      {}", first_sentence(&exit)),
    ]
}

fn sentences_of_waiting_changes() -> Vec<String> {
    let state = Fixture::new(6).build();
    let removal =
        |count: u64| Change::Down(Selection::Droplets((2..2 + count).map(clone).collect()));
    let operations = [
        Change::Up(1),
        Change::Up(3),
        removal(1),
        removal(3),
        Change::Detach(clone(2)),
        Change::Attach(clone(2)),
        Change::AttachAll,
        Change::PowerOn(clone(2)),
        Change::Reboot(clone(2), RebootMethod::Graceful),
        Change::Reboot(clone(2), RebootMethod::PowerCycle),
    ];
    let replacement = ConfirmedReplacement::of(clone(2));
    let deletion = ConfirmedReplacement { only_deletes: true, ..replacement };
    let changes = operations.map(|change| WaitingChange::from(Operation::requested(change)));

    let mut lines = Vec::new();
    for change in changes.into_iter().chain([replacement, deletion].map(WaitingChange::Replacement))
    {
        let (verb, object) = change.action(state.clusters[0].observation());
        let command = match change {
            WaitingChange::Operation(operation) => {
                Command::Run { cluster: 0, operation: *operation }
            }
            WaitingChange::Replacement(confirmed) => Command::Replace { cluster: 0, confirmed },
        };
        lines.push(format!("headline  Next: {}", verb.imperative(&object)));
        lines.push(format!("exit      {}", not_sent(&command, &state).unwrap().plain()));
    }
    lines
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_sentences_about_operations_read_as_before() {
    let mut text = String::new();
    for (kind, counts) in KINDS {
        let mut lines = if kind == Kind::RemoveIdle { Vec::new() } else { sentences_of_kind(kind) };
        lines.extend(counts.iter().flat_map(|count| sentences_of_operation(kind, *count)));
        writeln!(text, "# {}\n\n{}\n", kind.words().activity, lines.join("\n")).unwrap();
    }
    writeln!(text, "# Changes that wait\n\n{}", sentences_of_waiting_changes().join("\n")).unwrap();

    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/virtual_time/sentences/snapshots");
    insta::with_settings!(
        { snapshot_path => folder, prepend_module_to_snapshot => false, omit_expression => true },
        { insta::assert_snapshot!("operations", text) }
    );
}

#[test]
fn quitting_during_a_health_check_leaves_nothing_unfinished() {
    let mut state = during(Kind::Attach, 1);
    let cluster = &mut state.clusters[0];
    cluster.workload = Workload::with_check(cluster.operation.clone().unwrap());
    assert_eq!(
        unfinished(&state, &state),
        [
            "Stopped waiting for web002. The change was made, but it is not known whether the droplet \
          works. To find out, run `dropscale status`"
        ]
    );
}

#[test]
fn a_removal_without_a_name_is_refused_with_the_clone_that_is_being_checked() {
    let cluster = Fixture::new(4).build().clusters.remove(0);
    let mut seen = cluster.observation().unwrap().clone();
    let reservation = Reservation::new(seen.at, Nonce::new(1), "laptop");
    seen.members[1].droplet.tags.push(reservation.tag(&cluster.spec.clone_prefix));

    let options = PlanOptions { own: None, force: true };
    let plan =
        Change::Down(Selection::Count(1)).plan(&seen, &cluster.spec, &cluster.policy, options);
    let refusal = plan.unwrap_err();
    assert!(matches!(refusal, Refusal::Reserved(_)), "{refusal:?}");
    assert_eq!(
        refusal.explain(&seen),
        "clones are only removed by name while a command checks or replaces web001 on laptop (if it \
         was killed, that ends within 5m)"
    );
}
