//! The cause that an incident names, and the parts of the logs that it must keep to itself.

use std::fs;

use crossterm::event::KeyCode;
use dropscale::control::recording::{CauseRecorder, RecordingKey, closing_headline};
use dropscale::io::logs::{LogBatch, LogLine, LogOrigin, Severity};
use dropscale::tui::task::Task;
use jiff::Timestamp;

use super::*;
use crate::support::sample::pairs;

const MESSAGE: &str = "no coupon SECRET for order *";
const GUESS: &str = "web002 may have been failing";

/// What the logs of the last minute show.
#[derive(Clone, Copy)]
enum Logs {
    FailingDroplet(&'static str),
    FailingPath,
    BusyClient,
    AllFail,
}

impl Logs {
    fn fails(self, droplet: &str, page: &str) -> bool {
        match self {
            Self::FailingDroplet(name) => droplet == name,
            Self::FailingPath => page == "/SECRET",
            Self::BusyClient => false,
            Self::AllFail => true,
        }
    }

    fn lines(self, cluster: &ClusterState, now: Timestamp) -> LogBatch {
        let agent = if matches!(self, Self::BusyClient) { "SECRETbot/1" } else { "Mozilla/5.0" };
        let mut lines = Vec::new();
        for age_s in (0..60).rev() {
            let at = now - Duration::from_secs(age_s);
            let start = at.strftime("10.0.0.2 - - [%d/%b/%Y:%T %z]");
            for member in &cluster.observation().unwrap().members {
                let mut add = |source: &str, severity, text| {
                    let origin = LogOrigin::new(&member.droplet);
                    lines.push(LogLine { at, origin, source: source.to_owned(), severity, text });
                };
                for page in ["/", "/cart", "/SECRET"] {
                    let mut status = 200;
                    if self.fails(&member.droplet.name, page) {
                        status = 500;
                        add("shop", Severity::Error, format!("no coupon SECRET for order {age_s}"));
                    }
                    let request = format!(r#""GET {page} HTTP/1.1" {status} 5 "-" "{agent}""#);
                    add("nginx", Severity::Info, format!("{start} {request}"));
                }
            }
        }
        LogBatch { lines, ..LogBatch::default() }
    }
}

impl Night {
    async fn briefly_calm(settings: &str) -> Self {
        let night = Self::new(SCENARIO, &format!("{CONFIG}{settings}"), 1);
        night.pass(4).await;
        night
    }

    fn cluster_state(&self) -> ClusterState {
        let (handle, _) = self.service.as_ref().unwrap();
        handle.state.borrow().clusters[0].clone()
    }

    async fn set_errors(&self, name: &str, has_errors: bool, minutes: u32) {
        self.change(name, minutes, |world, id| world.set_errors(id, has_errors)).await;
    }

    /// Opens the Logs tab in the process that records, and does what its event loop does.
    fn open_logs(&self, logs: Logs) {
        let mut screen = self.present().screen;
        screen.keys("iT");
        screen.app.add_logs(logs.lines(&self.cluster_state(), self.world.clock().now()));
        screen.draw();

        let (_, recorder) = self.service.as_ref().unwrap();
        if let Some((cause, cluster)) = screen.app.logged_cause() {
            CauseRecorder::default().record(cause, cluster, recorder);
        }
    }

    /// Lets web002 fail its requests, while a person reads the logs.
    async fn investigate(&self, logs: Logs) {
        self.set_errors("web002", true, 6).await;
        self.open_logs(logs);
        self.pass(2).await;
        self.set_errors("web002", false, 6).await;
    }

    fn recorded_text(&self) -> String {
        let files = fs::read_dir(self.folder.path().join("recording/v1")).unwrap();
        files.map(|file| fs::read_to_string(file.unwrap().path()).unwrap()).collect()
    }

    /// Returns the incidents that the process sees which has read the logs.
    fn incidents_in_memory(&self) -> Vec<Incident> {
        let (_, recorder) = self.service.as_ref().unwrap();
        let key = RecordingKey::new(API, "web", None);
        let account = self.cluster_state().observation().unwrap().account_id.clone();
        let mut recording = RecordedPeriod::default();
        recording.read(self.folder.path(), key, [0, i64::MAX]).unwrap();
        for cause in recorder.withheld_causes(recorder.key("web", account.as_deref())) {
            recording.add_cause(cause);
        }
        let replay = Playback::new(&recording, &Arc::default(), "");
        find_incidents(&recording, &replay, &self.cluster.policy, self.world.clock().now())
    }
}

fn causes(morning: &Morning) -> Vec<Option<&str>> {
    morning.incidents.iter().map(Incident::cause).collect()
}

fn save_report(screen: &mut Screen) -> String {
    screen.keys("x");
    let [Task::Save { text, .. }] = &screen.press(KeyCode::Enter)[..] else {
        panic!("{}", screen.text())
    };
    text.clone()
}

/// Returns the droplets that have a time under "first failed".
fn failed_droplets(report: &str) -> Vec<String> {
    let rows = report.lines().filter(|line| line.starts_with("| web"));
    let rows = rows.map(|row| row.split('|').map(str::trim).collect::<Vec<_>>());
    rows.filter(|cells| !cells[5].is_empty()).map(|cells| cells[1].to_owned()).collect()
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_logs_beat_a_guess_and_their_message_is_in_the_details_and_the_report() {
    let night = Night::briefly_calm("record = true").await;
    night.investigate(Logs::FailingDroplet("web002")).await;
    assert!(night.recorded_text().contains(GUESS));

    let Morning { mut screen, incidents } = night.morning().await;
    let summary = "Errors for 8 minutes, up to 25%: web002 failed 100% of its requests";
    assert_eq!(incidents[0].summary(), summary);
    screen.expect(&format!("✗ {summary}"));

    let report = save_report(&mut screen);
    assert!(report.contains(&format!("**{summary}.**")), "{report}");
    assert!(report.contains(&format!("\n    {MESSAGE}\n")), "{report}");
    assert_eq!(failed_droplets(&report), ["web002"], "{report}");

    screen.press(KeyCode::Enter);
    let text = screen.text();
    let (_, details) = text.split_once("╭ Incident").unwrap();
    assert!(details.contains("SECRET"), "{text}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_guess_keeps_its_may() {
    let night = Night::briefly_calm("").await;
    night.set_errors("web002", true, 8).await;
    night.set_errors("web002", false, 6).await;
    let mut morning = night.morning().await;
    assert_eq!(morning.headlines(), format!("Errors for 8 minutes, up to 25%: {GUESS}."));
    assert_eq!(failed_droplets(&save_report(&mut morning.screen)), ["web002"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_lines_of_the_logs_only_reach_the_disk_with_record_and_never_a_notification() {
    let cases = [
        (
            Logs::FailingPath,
            "GET /SECRET failed on all droplets",
            "one path failed on all droplets",
        ),
        (
            Logs::BusyClient,
            "SECRETbot sent 100% of the requests",
            "one client sent 100% of the requests",
        ),
    ];
    for ((logs, private, public), records) in pairs(cases, [false, true]) {
        let night = Night::briefly_calm(&format!("record = {records}")).await;
        night.investigate(logs).await;
        assert_eq!(night.recorded_text().contains("SECRET"), records);

        let own = night.incidents_in_memory();
        assert_eq!(own[0].cause(), Some(private));
        let notification = closing_headline(&own, Timestamp::UNIX_EPOCH).unwrap();
        assert_eq!(notification, format!("{}: {public}.", own[0].title));

        let morning = night.morning().await;
        assert_eq!(causes(&morning), [Some(if records { private } else { public })]);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn without_record_only_the_reader_of_the_logs_has_their_message() {
    let night = Night::briefly_calm("").await;
    night.investigate(Logs::FailingDroplet("web002")).await;
    assert_eq!(night.incidents_in_memory()[0].log_message(), Some(MESSAGE));
    assert!(!night.recorded_text().contains("SECRET"));

    let morning = night.morning().await;
    assert_eq!(causes(&morning), [Some("web002 failed 100% of its requests")]);
    assert_eq!(morning.incidents[0].log_message(), None);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn failures_on_all_droplets_leave_the_title_alone_but_keep_their_message() {
    let night = Night::briefly_calm("record = true").await;
    night.set_errors("web", true, 6).await;
    night.open_logs(Logs::AllFail);
    night.set_errors("web", false, 6).await;

    let incident = &night.morning().await.incidents[0];
    assert_eq!(incident.summary(), incident.title);
    assert_eq!(incident.log_message(), Some(MESSAGE));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_cause_of_one_incident_sticks_neither_to_an_earlier_nor_to_a_later_one() {
    let night = Night::briefly_calm("record = true").await;
    night.set_errors("web", true, 4).await;
    night.set_errors("web", false, 14).await;
    night.investigate(Logs::FailingDroplet("web002")).await;
    night.pass(8).await;
    night.set_errors("web", true, 4).await;
    night.set_errors("web", false, 6).await;

    let morning = night.morning().await;
    assert_eq!(causes(&morning), [None, Some("web002 failed 100% of its requests"), None]);
    let messages: Vec<_> = morning.incidents.iter().map(Incident::log_message).collect();
    assert_eq!(messages, [None, Some(MESSAGE), None]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_logs_count_before_the_first_sample_arrives_but_not_after_the_errors() {
    let night = Night::briefly_calm("").await;
    night.set_errors("web002", true, 1).await;
    night.open_logs(Logs::FailingDroplet("web002"));
    night.pass(3).await;
    night.set_errors("web002", false, 5).await;
    night.open_logs(Logs::FailingDroplet("web001"));
    night.pass(2).await;
    assert_eq!(causes(&night.morning().await), [Some("web002 failed 100% of its requests")]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_logs_only_explain_the_failed_check_of_their_own_droplet() {
    for (accused, cause) in
        [("web002", Some("web002 failed 100% of its requests")), ("web001", None)]
    {
        let night = Night::briefly_calm("").await;
        night.change("web002", 6, |world, id| world.set_unhealthy(id, true)).await;
        night.open_logs(Logs::FailingDroplet(accused));
        night.change("web002", 6, |world, id| world.set_unhealthy(id, false)).await;
        assert_eq!(causes(&night.morning().await), [cause]);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_hotfix_is_not_blamed_for_the_errors_that_it_was_released_against() {
    let scenario = SCENARIO.replace(r#", flaw = "errors""#, "");
    let night = Night::new(&scenario, CONFIG, 1);
    night.pass(4).await;
    night.set_errors("web-base", true, 4).await;
    night.request(night.release("web-v3").unwrap()).await;
    night.pass(24).await;
    assert!(!night.recorded_text().contains("web-v3 may have been the cause"));

    let headlines = night.morning().await.headlines();
    assert!(headlines.starts_with("Errors") && !headlines.contains("web-v3"), "{headlines}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_incident_with_a_cause_says_that_a_part_was_not_observed() {
    let mut night = Night::briefly_calm("").await;
    night.set_errors("web002", true, 8).await;
    night.stop_service().await;
    night.pass(10).await;
    night.start_service("second");
    night.set_errors("web002", false, 6).await;

    let headlines = night.morning().await.headlines();
    assert!(headlines.contains(&format!(": {GUESS}. Nothing was recorded for ")), "{headlines}");
}
