use std::collections::BTreeSet;
use std::ops::Range;

use jiff::tz::TimeZone;
use proptest::prelude::*;

use super::names::MAX_NAMES;
use super::tally::Field;
use super::*;
use crate::model::cluster::Responses;
use crate::util::text::is_safe;

const END_S: i64 = 100;

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

fn request(target: &str, status: u16) -> LineFacts {
    let outcome = Outcome::of_status(Some(status));
    LineFacts {
        request: Some(RequestFacts {
            layer: Layer::Proxy,
            outcome,
            duration_ms: None,
            is_in_error_message: false,
            is_in_warning: false,
            has_path: true,
            has_client: false,
            may_be_own_failure: false,
            may_be_start: false,
            host: 0,
            may_be_check: false,
            kind: LineKind::Named,
            direction: Direction::Incoming,
            is_forwarded: false,
            is_unit_assumed: false,
            has_whole_url: false,
            is_surely_call: false,
            path: Some(PathHash::default()),
            shape: 0,
        }),
        path: Some(fold::path(Some("GET"), target)),
        agent: Some(fold::BROWSERS.to_owned()),
        ..LineFacts::default()
    }
}

/// Adds the same line to each of these droplets, evenly over the period.
fn add(tally: &mut Tally, droplets: &[u64], count: i64, facts: &LineFacts) {
    for &id in droplets {
        tally.add_droplet(DropletId(id), &format!("web{id}"));
        for index in 0..count {
            tally.add(DropletId(id), at(index * END_S / count), "nginx", facts);
        }
    }
}

/// Returns three droplets with 100 good requests each, and these further ones.
fn site(further: &[(&[u64], i64, &str, u16)]) -> Tally {
    let mut tally = Tally::default();
    add(&mut tally, ALL, 100, &request("/", 200));
    for &(droplets, count, target, status) in further {
        add(&mut tally, droplets, count, &request(target, status));
    }
    tally
}

const ALL: &[u64] = &[1, 2, 3];

fn summarise(tally: &mut Tally) -> Summary {
    tally.summarise(at(0), at(END_S), &[], &Expected::default())
}

#[track_caller]
fn expect(mut tally: Tally, sentence: &str) {
    assert_eq!(summarise(&mut tally).sentences(&TimeZone::UTC)[0].to_string(), sentence);
}

#[test]
fn a_droplet_is_named_if_the_same_paths_work_elsewhere() {
    expect(site(&[(&[3], 100, "/", 500)]), "web3 fails 50% of its requests, the others 0%");
    expect(
        site(&[(&[2, 3], 25, "/", 500)]),
        "web2, web3 fail 20% of their requests, the others 0%",
    );
    expect(
        site(&[(&[3], 100, "/", 499)]),
        "web3 leaves 50% of its requests unanswered, the others 0%",
    );
    expect(
        site(&[(&[3], 50, "/", 500), (ALL, 50, "/poll", 499)]),
        "web3 fails 25% of its requests, the others 0%",
    );
}

#[test]
fn no_droplet_is_named_without_a_fair_comparison() {
    expect(site(&[(&[3], 9, "/", 500)]), "309 requests, 9 failed");
    expect(site(&[(ALL, 50, "/poll", 499)]), "450 requests, 0 failed, 150 unanswered");
    expect(
        site(&[(&[3], 50, "/admin", 500), (&[1], 2, "/admin", 200)]),
        "GET /admin fails on web3, in 96% of its requests",
    );
    expect(
        site(&[(ALL, 100, "/", 500), (&[4], 5, "/", 200)]),
        "50% of the requests fail, on 3 of 4 droplets",
    );
}

#[test]
fn a_path_is_only_named_if_other_pages_work() {
    expect(
        site(&[(ALL, 20, "/pay?card=1", 500)]),
        "GET /pay fails on all droplets, in 100% of its requests",
    );
    expect(
        site(&[(ALL, 100, "/", 502), (ALL, 200, "/a.css", 200)]),
        "25% of the requests fail, on all droplets",
    );
}

#[test]
fn a_client_needs_half_of_the_pages_and_one_a_second() {
    let bot = |target| LineFacts { agent: Some("Bot".to_owned()), ..request(target, 200) };
    let address = LineFacts { address: Some("192.0.2.1".to_owned()), ..request("/", 200) };
    for (mut tally, count, facts, sentence) in [
        (site(&[]), 150, bot("/"), "Bot sends 60% of the requests"),
        (site(&[]), 150, address, "192.0.2.1 sends 60% of the requests"),
        (site(&[]), 90, bot("/"), "570 requests, 0 failed"),
        (site(&[]), 150, bot("/a.png"), "750 requests, 0 failed"),
        (Tally::default(), 30, bot("/"), "90 requests, 0 failed"),
    ] {
        add(&mut tally, ALL, count, &facts);
        expect(tally, sentence);
    }
}

#[test]
fn failures_that_have_stopped_are_in_the_past() {
    let mut tally = site(&[]);
    for second in 0..25 {
        tally.add(DropletId(3), at(second), "nginx", &request("/", 500));
    }
    expect(tally, "web3 failed 50% of its requests, the others 0%, until 00:00:24");
}

/// Returns a site on which web3 fails every request, and all droplets `/pay`, in these seconds.
fn failing_in(web3: Range<i64>, pay: Range<i64>) -> Tally {
    let mut tally = Tally::default();
    add(&mut tally, &[1, 2], 400, &request("/", 200));
    tally.add_droplet(DropletId(3), "web3");
    for second in (0..END_S).flat_map(|second| [second; 4]) {
        let status = |seconds: &Range<i64>| if seconds.contains(&second) { 500 } else { 200 };
        tally.add(DropletId(3), at(second), "nginx", &request("/", status(&web3)));
        for &id in ALL.iter().filter(|_| !pay.is_empty()) {
            tally.add(DropletId(id), at(second), "nginx", &request("/pay", status(&pay)));
        }
    }
    tally
}

#[test]
fn a_share_only_covers_the_time_of_the_failures() {
    let droplet = "100% of its requests, the others 0%";
    expect(failing_in(90..END_S, 0..0), &format!("web3 fails {droplet}, since 00:01:30"));
    expect(failing_in(20..40, 0..0), &format!("web3 failed {droplet}, from 00:00:20 to 00:00:39"));
    expect(
        failing_in(0..0, 80..END_S),
        "GET /pay fails on all droplets, in 100% of its requests, since 00:01:20",
    );
}

proptest! {
    #[test]
    fn the_recorded_share_does_not_depend_on_when_the_logs_are_read(
        start in 3..90_i64,
        length in 6..END_S,
    ) {
        let summary = summarise(&mut failing_in(start..start + length, 0..0));
        let claim = summary.suspect.and_then(|suspect| suspect.past_claim());
        prop_assert_eq!(claim.as_deref(), Some("web3 failed 100% of its requests"));
    }
}

#[test]
fn the_start_of_the_period_is_not_taken_for_that_of_an_error() {
    let facts = LineFacts { error: Some(fold::message("no stock")), ..LineFacts::default() };
    for (seconds, may_predate) in [(1..END_S, true), (6..END_S, false), (1..2, false)] {
        let mut tally = Tally::default();
        for second in seconds {
            tally.add(DropletId(1), at(second), "nginx", &facts);
        }
        assert_eq!(summarise(&mut tally).errors[0].started_at.is_none(), may_predate);
    }
}

#[test]
fn only_a_cut_log_shortens_the_period() {
    let mut tally = site(&[]);
    tally.add(DropletId(4), at(95), "nginx", &request("/", 200));
    tally.add_droplet(DropletId(5), "dead");
    let summary = summarise(&mut tally);
    assert_eq!((summary.period.since, summary.silent), (at(0), vec![DropletId(5)]));

    tally.cut(DropletId(6));
    tally.add(DropletId(6), at(89), "nginx", &request("/", 200));
    let summary = summarise(&mut tally);
    assert_eq!(summary.period, Period { since: at(90), until: at(END_S), is_shortened: true });
    assert_eq!(summary.total.requests, 31);
}

#[test]
fn the_application_only_counts_where_no_web_server_logs() {
    let mut tally = site(&[]);
    let mut facts = request("/", 200);
    facts.request.as_mut().unwrap().layer = Layer::Application;
    add(&mut tally, &[3, 4], 100, &facts);
    expect(tally, "400 requests, 0 failed");
}

#[test]
fn a_stray_request_to_a_web_server_hides_no_outage() {
    let mut failure = request("/", 500);
    failure.request.as_mut().unwrap().layer = Layer::Application;
    for (of_server, counted) in [(1, 200), (15, 200), (30, 30), (99, 99)] {
        let mut tally = Tally::default();
        add(&mut tally, &[1], of_server, &request("/.env", 404));
        add(&mut tally, &[1], 200, &failure);
        assert_eq!(summarise(&mut tally).total.requests, counted);
    }
}

#[test]
fn error_messages_alone_give_no_share_of_failures() {
    let of_application = |status| {
        let mut facts = request("/", status);
        let request = facts.request.as_mut().unwrap();
        request.layer = Layer::Application;
        request.is_in_error_message = status == 503;
        facts
    };
    let failure = LineFacts { error: Some(fold::message("call failed")), ..of_application(503) };
    let mut tally = Tally::default();
    add(&mut tally, &[1], 100, &failure);
    let Summary { total, errors, .. } = summarise(&mut tally);
    assert_eq!((total.requests, errors[0].count), (0, 100));

    add(&mut tally, &[2], 100, &of_application(200));
    expect(tally, "web1 fails 100% of its requests, the others 0%");
}

#[test]
fn a_slow_droplet_comes_first() {
    let mut tally = Tally::default();
    for (id, ms) in [(1, 40.0), (2, 50.0), (3, 1500.0)] {
        let mut facts = request("/", 200);
        facts.request.as_mut().unwrap().duration_ms = Some(ms);
        add(&mut tally, &[id], 20, &facts);
    }
    let first = summarise(&mut tally).droplets.remove(0);
    assert_eq!((&*first.name, first.format_p95().as_deref()), ("web3", Some("1.5s")));
}

#[test]
fn endless_different_paths_neither_add_up_nor_hide_a_later_one() {
    let mut tally = site(&[]);
    let mut facts = request("/", 404);
    for number in 0..MAX_NAMES * 2 {
        facts.path = Some(number.to_string());
        tally.add(DropletId(1), at(0), "nginx", &facts);
    }
    add(&mut tally, ALL, 20, &request("/pay", 500));

    assert!(tally.names(Field::Path).count() <= MAX_NAMES);
    let Summary { paths, total, .. } = summarise(&mut tally);
    assert_eq!((&*paths[0].name, paths[1].counts.requests), ("GET /pay", 300));
    assert_eq!(Counts::sum(paths.iter().map(|row| row.counts)), total);
}

/// Returns a different word for each number.
fn word(number: i64) -> String {
    number.to_string().bytes().map(|digit| char::from(digit - b'0' + b'a')).collect()
}

/// Adds requests for this many different words below a prefix to each droplet.
fn add_words(tally: &mut Tally, prefix: &str, count: i64, status: u16) {
    for number in 0..count * 3 {
        let facts = request(&format!("{prefix}/{}", word(number)), status);
        tally.add(
            DropletId(ALL[0] + number.unsigned_abs() % 3),
            at(number % END_S),
            "nginx",
            &facts,
        );
    }
}

fn path_names(tally: &mut Tally) -> Vec<String> {
    summarise(tally).paths.into_iter().map(|row| row.name).collect()
}

#[test]
fn rare_words_are_folded_but_busy_and_failing_ones_keep_their_rows() {
    let mut tally =
        site(&[(ALL, 5, "/cart", 200), (ALL, 1, "/pay", 500), (ALL, 1, "/help/a", 200)]);
    add_words(&mut tally, "", 50, 404);
    assert_eq!(path_names(&mut tally), ["GET /", "GET /*", "GET /cart", "GET /pay", "GET /*/a"]);

    let mut few = site(&[]);
    add_words(&mut few, "", 10, 200);
    assert_eq!(path_names(&mut few).len(), 31);
}

#[test]
fn a_family_of_paths_fails_together_with_its_popular_members() {
    let mut tally = site(&[(ALL, 30, "/products/kettle", 500), (ALL, 30, "/products/pan", 500)]);
    add_words(&mut tally, "/products", 50, 500);
    expect(tally, "GET /products/* fails on all droplets, in 100% of its requests");
}

#[test]
fn more_words_than_names_stay_in_their_row() {
    let mut tally = site(&[]);
    add_words(&mut tally, "/products", 5000, 200);
    let first = summarise(&mut tally).paths.remove(0);
    assert_eq!((&*first.name, first.counts.requests), ("GET /products/*", 15_000));
}

#[test]
fn stray_errors_place_and_date_nothing() {
    let mut ended = site(&[(ALL, 200, "/", 200)]);
    for second in (0..25).chain([60, 95]) {
        ended.add(DropletId(3), at(second), "nginx", &request("/", 500));
    }
    expect(ended, "web3 failed 25% of its requests, the others 0%, until 00:00:24");

    let strays =
        site(&[(&[3], 100, "/pay", 500), (&[1], 1, "/pay", 500), (&[1, 2], 8, "/pay", 200)]);
    expect(strays, "web3 fails 50% of its requests, the others 0.5%");
}

#[test]
fn failures_that_go_on_at_a_lower_rate_are_not_over() {
    let mut tally = site(&[(&[3], 100, "/", 200), (&[3], 20, "/", 500)]);
    for _ in 0..200 {
        tally.add(DropletId(3), at(1), "nginx", &request("/", 500));
    }
    expect(tally, "web3 fails 52% of its requests, the others 0%");
}

#[test]
fn a_droplet_is_not_accused_of_a_time_that_the_others_have_not_logged() {
    let mut tally = Tally::default();
    add(&mut tally, &[3], 100, &request("/", 200));
    tally.add_droplet(DropletId(1), "web1");
    for second in 0..50 {
        tally.add(DropletId(3), at(second), "nginx", &request("/", 500));
        tally.add(DropletId(1), at(second + 50), "nginx", &request("/", 200));
    }
    expect(tally, "50% of the requests failed, on all droplets with logs, until 00:00:49");
}

#[test]
fn a_droplet_is_not_accused_of_its_scanner() {
    let mut scanned = site(&[]);
    add(
        &mut scanned,
        &[3],
        50,
        &LineFacts { agent: Some("zgrab".to_owned()), ..request("/", 500) },
    );
    assert!(matches!(summarise(&mut scanned).suspect, Some(Suspect::Widespread { .. })));
}

#[test]
fn a_smaller_site_with_one_path_is_mentioned_although_most_of_its_clients_give_up() {
    let mut tally = site(&[]);
    for index in 0..100 {
        let status = if index % 5 < 3 { 499 } else { 504 };
        tally.add(DropletId(1), at(index * END_S / 100), "api.log", &request("/graphql", status));
    }
    let notes = summarise(&mut tally).notes_of_other_sites(&TimeZone::UTC);
    assert!(notes.len() == 1 && notes[0].starts_with("api.log: "), "{notes:?}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(ProptestConfig::default().cases / 8))]

    #[test]
    fn a_smaller_site_that_is_down_gets_a_note_and_never_changes_the_suspect(
        fault in 0..5_usize,
        requests in 10..140_i64,
        (droplets, place) in proptest::sample::select(vec![(&[1_u64][..], "web1"), (&[1, 2][..], "web1, web2")]),
    ) {
        let mut tally = match fault {
            0 => site(&[]),
            1 => site(&[(ALL, 10, "/pay", 500)]),
            2 => site(&[(&[3], 50, "/", 500)]),
            3 => site(&[(ALL, 50, "/", 500)]),
            _ => site(&[(ALL, 200, "/", 499), (ALL, 200, "/cart", 499)]),
        };
        let alone = summarise(&mut tally);
        // With the same path in the same seconds, the other site's log would count as a copy.
        let mut failed = request("/", 502);
        failed.request.as_mut().unwrap().path = Some(PathHash::of("/staging"));
        for id in droplets {
            for index in 0..requests {
                let second = at(index * END_S / requests);
                tally.add(DropletId(*id), second, "staging.log", &failed);
            }
        }

        let summary = summarise(&mut tally);
        let note = format!("staging.log: 100% of the requests fail, on {place}");
        prop_assert_eq!(summary.notes_of_other_sites(&TimeZone::UTC), [note]);
        prop_assert_eq!(summary.suspect, alone.suspect);
    }
}

#[test]
fn a_rotated_file_and_a_log_with_another_name_are_no_other_sites() {
    let mut tally = Tally::default();
    for second in 0..END_S {
        let (log, status) =
            if second < 30 { ("old/access.log.1", 500) } else { ("access.log", 200) };
        for (id, log) in [(1, log), (2, log), (3, "apache2/access.log")] {
            tally.add(DropletId(id), at(second), log, &request("/", status));
        }
    }
    assert_eq!(summarise(&mut tally).notes_of_other_sites(&TimeZone::UTC), [""; 0]);
    expect(tally, "100% of the requests failed, on all droplets, until 00:00:29");
}

#[test]
fn a_busier_site_hides_no_droplet() {
    let mut tally = site(&[(ALL, 2000, "/", 200)]);
    for (id, status) in [(1, 200), (2, 200), (3, 502)] {
        for second in 0..50 {
            tally.add(DropletId(id), at(second * 2), "shop.log", &request("/", status));
        }
    }
    expect(tally, "web3 fails 100% of its requests in shop.log, the others 0%");
}

#[test]
fn a_single_log_only_speaks_if_all_logs_together_do_not() {
    let with_log = |mut tally: Tally, droplets: &[u64], count: i64, target: &str, status| {
        for id in ALL {
            let facts = request(target, if droplets.contains(id) { status } else { 200 });
            for index in 0..count {
                tally.add(DropletId(*id), at(index * END_S / count), "b.log", &facts);
            }
        }
        tally
    };
    let only_files = || {
        let mut tally = Tally::default();
        add(&mut tally, ALL, 2000, &request("/a.png", 200));
        tally
    };

    let outage = site(&[(ALL, 100, "/", 500)]);
    expect(with_log(outage, &[3], 15, "/", 500), "50% of the requests fail, on all droplets");
    expect(
        with_log(only_files(), ALL, 50, "/", 500),
        "100% of the requests fail in b.log, on all droplets",
    );
    expect(with_log(only_files(), ALL, 5, "/", 500), "6,015 requests, 15 failed");
    expect(
        with_log(only_files(), &[3], 15, "/poll", 499),
        "6,045 requests, 0 failed, 15 unanswered",
    );
}

fn sentences(tally: &mut Tally, expected: &Expected) -> Vec<String> {
    let summary = tally.summarise(at(0), at(END_S), &[], expected);
    summary.sentences(&TimeZone::UTC).iter().map(ToString::to_string).collect()
}

#[test]
fn failures_and_traffic_each_have_a_sentence() {
    let mut tally = site(&[(ALL, 10, "/socket", 502)]);
    add(&mut tally, ALL, 330, &LineFacts { agent: Some("Bot".to_owned()), ..request("/", 200) });
    assert_eq!(
        sentences(&mut tally, &Expected::default()),
        [
            "GET /socket fails on all droplets, in 100% of its requests",
            "Bot sends 75% of the requests"
        ]
    );
}

#[test]
fn a_hang_is_named_unless_one_path_or_client_explains_it() {
    let mut hanging = site(&[(ALL, 200, "/", 499), (ALL, 200, "/cart", 499)]);
    expect(hanging.clone(), "80% of the requests are unanswered, on all droplets");
    assert!(summarise(&mut hanging).suspect.unwrap().is_hanging());

    expect(site(&[(ALL, 400, "/poll", 499)]), "1,500 requests, 0 failed, 1,200 unanswered");
    let mut crawled = site(&[]);
    add(&mut crawled, ALL, 400, &LineFacts { agent: Some("Bot".to_owned()), ..request("/", 499) });
    assert_eq!(
        sentences(&mut crawled, &Expected::default()),
        ["1,500 requests, 0 failed, 1,200 unanswered", "Bot sends 80% of the requests"]
    );
}

#[test]
fn an_address_that_forwards_is_no_suspect() {
    let mut facts = LineFacts { address: Some("192.0.2.1".to_owned()), ..request("/", 200) };
    facts.request.as_mut().unwrap().is_forwarded = true;
    let mut tally = site(&[]);
    add(&mut tally, ALL, 300, &facts);

    let warning = "192.0.2.1 forwards 75% of the requests. Don't block it if it is your proxy";
    assert_eq!(sentences(&mut tally, &Expected::default()), ["1,200 requests, 0 failed", warning]);
    let summary = summarise(&mut tally);
    assert_eq!(
        (summary.clients[1].label(), summary.suspect),
        ("192.0.2.1 (proxy)".to_owned(), None)
    );
}

#[test]
fn a_missing_agent_only_marks_a_check_if_visitors_have_one() {
    let without_agent =
        |target| LineFacts { agent: Some(fold::NO_AGENT.to_owned()), ..request(target, 200) };
    let mut front_page = without_agent("/");
    front_page.request.as_mut().unwrap().may_be_check = true;

    for (visitor, visits, counted) in
        [(request("/cart", 200), 5, 5), (without_agent("/cart"), 5, 25), (request("/", 200), 0, 0)]
    {
        let mut tally = Tally::default();
        add(&mut tally, &[1], 20, &front_page);
        add(&mut tally, &[1], visits, &visitor);
        assert_eq!(summarise(&mut tally).total.requests, counted);
    }
}

fn add_timed(tally: &mut Tally, droplets: &[u64], count: i64, target: &str, duration_ms: f32) {
    let mut facts = request(target, 200);
    facts.request.as_mut().unwrap().duration_ms = Some(duration_ms);
    add(tally, droplets, count, &facts);
}

#[test]
fn a_droplet_is_only_slow_on_paths_that_are_quick_elsewhere() {
    let slow = "web3: slow, with a p95 of 1.5s where the others have 40 ms";
    for (target, ms, note) in
        [("/", 1500.0, Some(slow)), ("/report", 1500.0, None), ("/", 90.0, None)]
    {
        let mut tally = Tally::default();
        add_timed(&mut tally, ALL, 100, "/", 40.0);
        add_timed(&mut tally, &[3], 50, target, ms);
        let summary = summarise(&mut tally);
        assert_eq!((summary.slowness_note().as_deref(), &summary.suspect), (note, &None));
    }
}

#[test]
fn the_busiest_path_is_among_the_first_two() {
    let mut tally = Tally::default();
    add_timed(&mut tally, ALL, 500, "/login", 40.0);
    for number in 0..12 {
        add_timed(&mut tally, ALL, 10, &format!("/report-{}", word(number)), 1000.0);
        add_timed(&mut tally, ALL, 20, &format!("/page-{}", word(number)), 40.0);
    }
    assert_eq!(path_names(&mut tally)[1], "GET /login");
}

#[test]
fn an_error_keeps_its_start_while_the_period_moves_on() {
    let facts = LineFacts { error: Some(fold::message("no stock")), ..LineFacts::default() };
    let mut tally = Tally::default();
    for second in 30..300 {
        tally.add(DropletId(1), at(second), "shop", &facts);
        if second >= END_S {
            let summary =
                tally.summarise(at(second - END_S), at(second), &[], &Expected::default());
            assert_eq!(summary.errors[0].started_at, Some(at(30)));
        }
    }
}

/// Expects all three droplets to serve, and the load balancer to have these responses.
fn expected(all: f64, server_errors: f64) -> Expected {
    let step = Responses { at: at(END_S), all, server_errors, ..Responses::default() };
    Expected {
        serving: ALL.iter().map(|id| (DropletId(*id), at(0))).collect(),
        balancer: Some(BalancerCounts {
            droplets: ALL.len(),
            unhealthy: BTreeSet::new(),
            steps: vec![step],
            step: Duration::from_secs(END_S.unsigned_abs()),
        }),
        ..Expected::default()
    }
}

#[test]
fn logs_that_lack_what_the_load_balancer_counts_say_so_first() {
    for (all, errors, sentence) in [
        (2900.0, 0.0, "300 requests, 0 failed"),
        (3100.0, 0.0, "The logs lack most requests: 300 of about 3,100 at the load balancer"),
        (2900.0, 20.0, "300 requests, 0 failed"),
        (400.0, 100.0, "The logs lack most errors: 0 of about 100 at the load balancer"),
    ] {
        assert_eq!(sentences(&mut site(&[]), &expected(all, errors)), [sentence]);
    }

    let mut hanging = site(&[(&[3], 100, "/", 499)]);
    assert!(sentences(&mut hanging, &expected(400.0, 100.0))[0].starts_with("web3 leaves"));

    let mut taken_out = site(&[(&[4], 100, "/", 500)]);
    assert!(sentences(&mut taken_out, &expected(400.0, 100.0))[0].starts_with("web4 fails"));

    let mut one_of_three = Tally::default();
    add(&mut one_of_three, &[1], 100, &request("/", 200));
    assert_eq!(sentences(&mut one_of_three, &expected(2900.0, 900.0)), ["100 requests, 0 failed"]);
}

#[test]
fn logs_that_have_clearly_more_requests_than_the_load_balancer_say_so() {
    let surplus =
        |expected: &Expected| site(&[]).summarise(at(0), at(END_S), &[], expected).gaps.surplus;
    assert_eq!(surplus(&expected(150.0, 0.0)), Some(Surplus { logged: 300, expected: 150 }));
    // A load balancer that only forwards connections counts no requests.
    for all in [0.0, 220.0, 300.0, 900.0] {
        assert_eq!(surplus(&expected(all, 0.0)), None, "{all}");
    }

    let mut with_missing_steps = expected(0.0, 0.0);
    let balancer = with_missing_steps.balancer.as_mut().unwrap();
    balancer.step = Duration::from_secs(20);
    balancer.steps =
        [20, 100].map(|end| Responses { at: at(end), all: 60.0, ..Responses::default() }).into();
    assert_eq!(surplus(&with_missing_steps), None);
}

#[test]
fn a_droplet_that_is_silent_or_unread_is_no_success() {
    let site_with = |seconds: Range<i64>| {
        let mut tally = Tally::default();
        add(&mut tally, &[1, 2], 100, &request("/", 200));
        tally.add_droplet(DropletId(3), "web3");
        for second in seconds {
            tally.add(DropletId(3), at(second), "nginx", &request("/", 200));
        }
        tally
    };
    let all_serve = expected(300.0, 0.0);
    let mut detached = all_serve.clone();
    detached.serving.remove(&DropletId(3));
    let read_early = Expected { read_until: Some(at(35)), ..all_serve.clone() };
    let unread = Expected { unread: [DropletId(3)].into(), ..all_serve.clone() };
    let sticky = Expected { has_sticky_sessions: true, ..all_serve.clone() };

    for (seconds, expected, sentence) in [
        (
            0..30,
            &all_serve,
            "web3 logged no requests since 00:00:29. The logs have 230 requests, 0 failed",
        ),
        (0..0, &unread, "Lines of web3 are missing. The logs have 200 requests, 0 failed"),
        (0..60, &all_serve, "260 requests, 0 failed"),
        (40..100, &all_serve, "260 requests, 0 failed"),
        (0..30, &detached, "230 requests, 0 failed"),
        (0..30, &read_early, "230 requests, 0 failed"),
        (0..30, &sticky, "230 requests, 0 failed"),
    ] {
        assert_eq!(sentences(&mut site_with(seconds), expected), [sentence]);
    }
}

#[test]
fn variable_parts_are_folded() {
    for (target, name) in [
        ("/?a=/b.css", "/"),
        ("/v2/items/7/parts", "/v2/items/*"),
        ("https://shop.example/u/a1b2c3/", "/u/*"),
        ("/app.CSS?v=1", "static files"),
        ("/`reboot`", "/'reboot'"),
        (r"/%D1%87%D0%B0%D0%B9/\xE8\x8C\xB6/a%20b%2Fc", "/чай/茶/a%20b%2Fc"),
        ("/%E2%80%AE/%83%65/%D1%87-2026", r"/\u{202e}/%83%65/*"),
    ] {
        assert_eq!(fold::path(None, target), name);
    }
    for (agent, name) in [
        ("Mozilla/5.0 (Linux; Android 9; CUBOT X19) Chrome/120.0", "browsers"),
        ("Mozilla/5.0 (compatible; ExampleBot/2.1; +https://example.com/bot)", "ExampleBot"),
        ("Mozilla/5.0 (X11) HeadlessChrome/120.0", "HeadlessChrome"),
        ("curl/8.5.0", "curl"),
        ("-", "no agent"),
    ] {
        assert_eq!(fold::agent(agent), name);
    }
    assert_eq!(
        ["10.0.0.2", "::ffff:127.0.0.1", "fd00::1", "-"].map(fold::public_address),
        [None; 4]
    );
    assert_eq!(fold::public_address("192.0.2.1:80"), "192.0.2.1".parse().ok());
}

#[test]
fn a_masked_message_stays_readable() {
    for (message, pattern) in [
        ("no mail to a@b /x after 31 ms", "no mail to * after * ms"),
        ("connect() failed (111: Connection refused) while", ""),
        ("(111)Connection refused", ""),
        ("no order (7) in [shop 12] (3 tries)", "no order * in [shop *] (* tries)"),
    ] {
        let expected = if pattern.is_empty() { message } else { pattern };
        assert_eq!(fold::message(message).pattern, expected);
    }
}

proptest! {
    #[test]
    fn names_are_printable_and_have_no_query(text in r"[a/`\x1b\u{202e}é1?]{0,12}") {
        let text = format!("/{text}?token=secret");
        let ErrorMessage { pattern, example } = fold::message(&text);
        for name in [fold::path(None, &text), pattern, example] {
            prop_assert!(name.chars().all(is_safe) && !name.contains(['`', '=']), "{name}");
        }
    }
}
