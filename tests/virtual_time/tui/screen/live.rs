//! The live page, and the live values on other pages.

use std::ops::Range;

use dropscale::cluster::Member;
use dropscale::io::live::{Disk, Gauge, LiveBatch, LiveSample, LiveUpdate, ProgramUsage, Scan};
use dropscale::io::logs::LogEnd;
use dropscale::io::ssh::SshError;
use dropscale::tui::LiveRequest;

use super::*;
use crate::support::sample::sample;

/// What a droplet does in one second.
pub struct Story {
    name: String,
    /// Since the time of the fixtures.
    second: i64,
    uptime_s: u32,
    programs: Vec<ProgramUsage>,
    gauges: Vec<(Gauge, f64)>,
    free_gb: f64,
    is_read_only: bool,
    /// `Some` if there is no sample.
    silence: Option<Result<(), SshError>>,
}

impl Story {
    fn new(member: &Member, second: i64) -> Self {
        let noise = fastrand::Rng::with_seed(
            fastrand::Rng::with_seed(member.droplet.id.0).u64(..) ^ second.unsigned_abs(),
        )
        .f64();
        let work =
            34.0 + 9.0 * (f64::from(i32::try_from(second).unwrap()) / 19.0).sin() + 8.0 * noise;
        let gauges = vec![
            (Gauge::Memory, 41.0),
            (Gauge::Inbound, work / 30.0),
            (Gauge::Outbound, work / 4.0),
            (Gauge::Connections, work * 2.0),
        ];
        let name = member.droplet.name.clone();
        let mut story = Self {
            name,
            second,
            uptime_s: 90_000,
            programs: Vec::new(),
            gauges,
            free_gb: 17.0,
            is_read_only: false,
            silence: None,
        };
        for (name, cpu_percent) in [("puma", work), ("nginx", 4.0), ("sidekiq", 2.0), ("sshd", 0.0)]
        {
            story.run(name, cpu_percent, -80_000);
        }
        story
    }

    fn is(&self, name: &str, seconds: Range<i64>) -> bool {
        self.name == name && seconds.contains(&self.second)
    }

    fn run(&mut self, name: &str, cpu_percent: f64, since: i64) {
        let started_s = u32::try_from(i64::from(self.uptime_s) + since).unwrap();
        let memory_kib = 30_000 * u32::try_from(name.len()).unwrap();
        self.programs.push(ProgramUsage {
            name: name.into(),
            processes: 1,
            cpu_percent,
            memory_kib,
            counts_shared_once: false,
            started_s,
            pid: 4711,
        });
    }

    fn into_update(self, member: &Member) -> LiveUpdate {
        let second = fixtures::now().as_second() + self.second;
        let cpu: f64 = self.programs.iter().map(|program| program.cpu_percent).sum();
        let scan = Scan::new((second - 1, second), 1.0, true, self.programs, None);
        let available_bytes = self.free_gb * 2_f64.powi(30);
        let disk = Disk {
            path: "/".to_owned(),
            used_bytes: 25.0 * 2_f64.powi(30) - available_bytes,
            available_bytes,
            inodes_percent: None,
            is_read_only: self.is_read_only,
        };
        let uptime_s = f64::from(self.uptime_s) + f64::from(i32::try_from(self.second).unwrap());
        let sample = LiveSample::new(second, uptime_s, Some(Arc::new(scan)), Arc::new(vec![disk]))
            .with(Gauge::Cpu, cpu.min(100.0));
        let sample = self
            .gauges
            .into_iter()
            .fold(sample, |sample, (gauge, value)| sample.with(gauge, value));
        let samples = if self.silence.is_some() { Vec::new() } else { vec![sample] };
        LiveUpdate {
            member: Arc::new(member.clone()),
            samples,
            error: self.silence.and_then(Result::err),
        }
    }
}

/// Returns the samples of these seconds.
pub fn batches(
    state: &AppState,
    seconds: Range<i64>,
    change: impl Fn(&mut Story),
) -> Vec<LiveBatch> {
    let members = &state.clusters[0].observation().unwrap().members;
    let batch = |second| {
        let update = |member| {
            let mut story = Story::new(member, second);
            change(&mut story);
            story.into_update(member)
        };
        LiveBatch {
            second: fixtures::now().as_second() + second,
            updates: members.iter().take(50).map(update).collect(),
        }
    };
    seconds.map(batch).collect()
}

/// A runaway process, and a program that is missing.
pub fn incident(story: &mut Story) {
    if story.is("web003", -40..100) {
        story.run("convert", 56.0, -40);
    }
    if story.name == "web002" {
        story.programs.retain(|program| &*program.name != "sidekiq");
    }
}

/// Makes the droplets whose names start with `prefix` refuse the login.
pub fn refuse_login(story: &mut Story, prefix: &str) {
    if story.name.starts_with(prefix) {
        story.silence = Some(Err(SshError::Refused("permission denied".to_owned())));
    }
}

fn play(screen: &mut Screen, seconds: Range<i64>, change: impl Fn(&mut Story)) -> Vec<Task> {
    screen.app.add_live(batches(&screen.state, seconds, change));
    screen.draw();
    screen.app.drain_tasks()
}

/// Opens the page with the last 200 seconds.
fn page(droplets: usize, change: impl Fn(&mut Story)) -> Screen {
    let mut screen = Screen::new(Fixture::new(droplets));
    assert!(matches!(screen.keys("p")[..], [Task::ReadLive(Some(_))]));
    play(&mut screen, -200..1, change);
    screen
}

fn first_line(screen: &Screen) -> String {
    screen.text().lines().nth(3).unwrap().trim().to_owned()
}

#[test]
fn the_page_names_the_process_and_the_droplet() {
    let mut screen = page(6, incident);
    assert_eq!(first_line(&screen), "! web003  convert 56% CPU for 41s, 0% on the others");
    screen.expect("only on web003");
    screen.expect("not on web002");
    snapshot("live", &screen);
    screen.resize(80, 24);
    snapshot("live_rows", &screen);
    screen.keys("g");
    screen.press(KeyCode::Enter);
    snapshot("live_droplet", &screen);
}

#[test]
fn each_kind_of_trouble_has_its_sentence() {
    type Trouble = fn(&mut Story);
    let troubles: [(Trouble, &str); 7] = [
        (|it| it.is_read_only = true, "✗ web001  / has become read-only"),
        (
            |it| {
                it.gauges.push((Gauge::Memory, 95.0));
                it.programs.push(ProgramUsage {
                    name: "forks".into(),
                    processes: 12,
                    memory_kib: 543_000,
                    ..ProgramUsage::default()
                });
            },
            "! web001  memory is 95% full: sidekiq has 205 MB",
        ),
        (|it| it.free_gb = 0.7, "✗ web001  / is 97% full, 717 MB left"),
        (
            |it| it.free_gb = 6.0 - f64::from(i32::try_from(it.second).unwrap()) / 100.0,
            "! web001  / will be full in about 10m",
        ),
        (
            |it| it.gauges.push((Gauge::OomKills, f64::from(it.second == -30))),
            "✗ web001  out of memory: a process was killed 30s ago",
        ),
        (
            |it| it.gauges.push((Gauge::Steal, 25.0)),
            "! web001  25% of its CPU is stolen by the host",
        ),
        (
            |it| it.gauges.push((Gauge::Memory, 95.0)),
            "! web001  memory is 95% full: sidekiq has 205 MB",
        ),
    ];
    for (trouble, sentence) in troubles {
        let screen = page(4, |story| {
            if story.name == "web001" {
                trouble(story);
            }
        });
        assert_eq!(first_line(&screen), sentence);
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_healthy_cluster_has_nothing_odd_in_any_second() {
    let ordinary = |story: &mut Story| {
        if story.is("web001", 20..22) {
            story.run("logrotate", 60.0, 20);
        }
        if story.name == "web-base" {
            story.run("pg_dump", 41.0, -500);
            story.programs[0].cpu_percent = 30.0;
        }
        if story.name == "web002" {
            (story.uptime_s, story.programs) = (30, Vec::new());
            story.run("cloud-init", 90.0, -20);
        }
        // One large file.
        if story.is("web003", 30..100) {
            story.free_gb = 8.0;
        }
    };
    let mut screen = Screen::new(Fixture::new(5));
    screen.keys("p");
    for second in 0..100 {
        play(&mut screen, second..second + 1, ordinary);
        assert!(first_line(&screen).is_empty(), "{}", screen.text());
        screen.expect_absent("only on");
        screen.expect_absent("not on");
    }
}

#[test]
fn a_stuck_worker_of_the_application_stands_out_at_the_usual_load() {
    let stuck = |story: &mut Story| {
        story.programs[0].cpu_percent = if story.is("web001", -9..100) { 94.0 } else { 55.0 }
    };
    let mut screen = page(3, stuck);
    screen.expect_absent("on the others");
    play(&mut screen, 1..11, stuck);
    assert_eq!(first_line(&screen), "! web001  puma 94% CPU for 20s, 55% on the others");
}

#[test]
fn a_droplet_that_has_just_joined_makes_no_other_one_odd() {
    let screen = page(2, |story| {
        story.programs.clear();
        let is_new = story.name == "web001";
        story.uptime_s = if is_new { 201 } else { 90_000 };
        story.run("puma", if is_new { 3.0 } else { 80.0 }, -200);
    });
    assert!(first_line(&screen).is_empty(), "{}", screen.text());
}

#[test]
fn going_back_shows_the_programs_of_that_moment_and_loses_nothing() {
    let short_job = |story: &mut Story| {
        if story.is("web001", -70..-50) {
            story.run("gzip", 55.0, -70);
        }
    };
    let mut screen = page(3, short_job);
    screen.expect_absent("gzip");
    screen.keys(" h");
    screen.press(KeyCode::PageUp);
    screen.expect("at 11:58:59");
    screen.expect("gzip 55% CPU for 10s");
    let paused = screen.text();
    play(&mut screen, 1..100, |story| {
        if story.is("web002", 50..70) {
            story.run("tar", 55.0, 50);
        }
    });
    assert_eq!(screen.text(), paused);
    screen.press(KeyCode::PageDown);
    screen.press(KeyCode::PageDown);
    screen.expect("at 12:00:59");
    screen.expect("tar 55%");
    screen.keys("g");
    screen.expect("at 11:56:40");
    screen.keys("G");
    screen.expect_absent("FROZEN");
    screen.expect(" live ");
}

#[test]
fn the_past_is_kept_for_15_minutes_also_during_a_long_pause() {
    let mut screen = page(2, |_| {});
    screen.keys(" ");
    play(&mut screen, 1..2001, |_| {});
    screen.expect("at 12:00:00");
    screen.press(KeyCode::Right);
    screen.expect("at 12:18:20");
    screen.keys("  g");
    screen.expect("at 12:18:20");
}

#[test]
fn the_past_has_the_droplets_and_the_logs_of_that_moment() {
    let mut screen = page(4, incident);
    screen.update_observation(|observation| drop(observation.members.pop()));
    play(&mut screen, 1..30, incident);
    screen.expect_absent("web003");
    screen.keys(" h");
    screen.press(KeyCode::PageUp);
    screen.expect("now removed");
    assert_eq!(screen.text().matches("● serving").count(), 4, "{}", screen.text());
    screen.expect("convert 56%");
    let [Task::ReadLogs(Some(request))] = &screen.keys("T")[..] else { panic!("no logs") };
    assert_eq!(request.query.end, LogEnd::At("2025-11-24T11:59:33Z".parse().unwrap()));
}

#[test]
fn a_silent_droplet_keeps_the_values_of_the_api_with_their_age_and_the_reason() {
    let mut screen = page(4, |story| {
        if story.name == "web001" {
            story.silence = Some(Err(SshError::Refused("permission denied".to_owned())));
        } else if story.is("web002", -19..1) || story.is("web003", -40..-20) {
            story.silence = Some(Ok(()));
        }
    });
    screen.expect("live: 2 of 4");
    screen.expect("web001  no live metrics: permission denied");
    screen.expect("web002  no live metrics: no response within 20s");
    screen.expect(" old: permission denied");
    screen.expect("CPU ~");
    snapshot("live_failures", &screen);
    screen.keys(" h");
    screen.expect_absent("~");
    assert!(screen.keys("r").contains(&Task::RetryLogins));
}

#[test]
fn nothing_is_read_unasked() {
    let reads = |tasks: &[Task]| tasks.iter().any(|task| matches!(task, Task::ReadLive(Some(_))));
    let mut screen = Screen::with(two_clusters(), fixtures::options(), (200, 60));
    assert!(
        !reads(&screen.app.drain_tasks())
            && !reads(&screen.press(KeyCode::Enter))
            && !reads(&screen.keys("h"))
    );
    assert!(reads(&screen.keys("p")));
    assert!(screen.keys("2").contains(&Task::ReadLive(None)));
    screen.keys("p:stop_live");
    assert_eq!(screen.press(KeyCode::Enter), [Task::ReadLive(None)]);
    screen.expect("Events");

    let mut screen =
        Screen::with(two_clusters(), Options { is_live: true, ..fixtures::options() }, (120, 36));
    assert!(reads(&screen.app.drain_tasks()));
    assert!(
        screen
            .keys("2")
            .contains(&Task::ReadLive(Some(LiveRequest { cluster: 1, urgent: Vec::new() })))
    );
}

#[test]
fn the_overview_stays_live_after_the_page() {
    let mut screen = page(6, incident);
    screen.press(KeyCode::Esc);
    for size in [(80, 24), (120, 36), (200, 60)] {
        screen.resize(size.0, size.1);
        screen.expect("! web003: convert 56% CPU");
    }
    screen.expect(" live ");
    snapshot("live_overview_200x60", &screen);
}

#[test]
fn a_visit_to_the_page_changes_no_column_of_the_overview() {
    for (width, height) in [(80, 24), (120, 36)] {
        let titles = |mut screen: Screen| {
            screen.press(KeyCode::Esc);
            screen.resize(width, height);
            screen.text().lines().find(|row| row.contains("NAME")).unwrap().to_owned()
        };
        assert_eq!(titles(page(4, |_| {})), titles(Screen::new(Fixture::new(4))));
    }
}

#[test]
fn the_usual_keys_work_on_the_selected_droplet() {
    let mut screen = Screen::new(Fixture::new(6));
    screen.keys("jp");
    play(&mut screen, -60..1, incident);
    screen.keys("l");
    assert!(matches!(&screen.keys("S")[..], [Task::Ssh(droplet)] if droplet.name == "web002"));
    screen.keys("d");
    assert_eq!(screen.keys("y"), [down_to(5, &[clone(2)])]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn in_a_large_cluster_the_selected_the_odd_and_the_visible_droplets_are_read() {
    let mut screen = page(300, incident);
    screen.keys("G");
    let [Task::ReadLive(Some(request))] = &play(&mut screen, 1..2, incident)[..] else {
        panic!("no request")
    };
    assert_eq!(request.urgent[..2], [clone(299), clone(3)]);
    assert!(request.urgent.contains(&clone(290)) && !request.urgent.contains(&clone(100)));
    screen.expect("live: 50 of 300");
    screen.expect("not read");
}

#[test]
fn every_size_and_every_kind_of_character_can_be_drawn() {
    let has_braille =
        |screen: &Screen| screen.text().chars().any(|c| ('\u{2800}'..='\u{28ff}').contains(&c));
    for (droplets, ascii, braille) in
        sample(4, [(6, true, true), (1, false, true), (6, false, false), (50, false, true)])
    {
        let options = Options { ascii, has_braille: braille, ..fixtures::options() };
        let mut screen = Screen::with(Fixture::new(droplets).build(), options, (120, 36));
        screen.keys("p");
        play(&mut screen, -60..1, incident);
        assert_eq!((has_braille(&screen), screen.text().is_ascii()), (braille && !ascii, ascii));
        assert!(
            !screen.text().trim_end_matches("? help  q quit").contains('?'),
            "{}",
            screen.text()
        );
        for key in [
            KeyCode::Char(']'),
            KeyCode::Char(' '),
            KeyCode::Left,
            KeyCode::Enter,
            KeyCode::Esc,
            KeyCode::Esc,
        ] {
            screen.resize(120, 36);
            screen.press(key);
            for (width, height) in SIZES {
                screen.resize(width, height);
            }
        }
    }
}

#[test]
fn a_removal_is_estimated_from_the_live_cpu() {
    let mut screen = page(6, |story| story.run("convert", 50.0, -200));
    screen.keys("d");
    screen.expect("overloaded");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_headline_promises_no_room_that_the_live_cpu_rules_out() {
    let demo = crate::docs::story::start(1, fixtures::now(), fixtures::options()).await;
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;

    for (more_percent, has_room) in [(0.0, true), (40.0, false)] {
        let state = (**demo.worker.state.borrow()).clone();
        let mut screen = Screen::of_published(state, demo.options.clone(), (120, 36));
        screen.keys("p");
        let busy = |story: &mut Story| story.run("convert", more_percent, -60);
        screen.app.add_live(batches(&screen.state, -60..2, busy));
        screen.press(KeyCode::Esc);

        screen.expect("% CPU");
        assert_eq!(screen.text().contains("with room for"), has_room, "{}", screen.text());
    }
}
