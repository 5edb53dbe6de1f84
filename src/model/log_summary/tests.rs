use jiff::tz::TimeZone;
use proptest::prelude::*;

use super::names::MAX_NAMES;
use super::tally::Field;
use super::*;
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
            tally.add(DropletId(id), at(index * END_S / count), facts);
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
    tally.summarise(at(0), at(END_S), &[])
}

#[track_caller]
fn expect(mut tally: Tally, sentence: &str) {
    assert_eq!(summarise(&mut tally).sentence(&TimeZone::UTC).to_string(), sentence);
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
        tally.add(DropletId(3), at(second), &request("/", 500));
    }
    expect(tally, "web3 failed 20% of its requests, the others 0%, until 00:00:24");
}

#[test]
fn the_start_of_the_period_is_not_taken_for_that_of_an_error() {
    let facts = LineFacts { error: Some(fold::message("no stock")), ..LineFacts::default() };
    for (seconds, may_predate) in [(1..END_S, true), (6..END_S, false), (1..2, false)] {
        let mut tally = Tally::default();
        for second in seconds {
            tally.add(DropletId(1), at(second), &facts);
        }
        let Summary { errors, period, .. } = summarise(&mut tally);
        assert_eq!(errors[0].may_predate(period), may_predate);
    }
}

#[test]
fn only_a_cut_log_shortens_the_period() {
    let mut tally = site(&[]);
    tally.add(DropletId(4), at(95), &request("/", 200));
    tally.add_droplet(DropletId(5), "dead");
    let summary = summarise(&mut tally);
    assert_eq!((summary.period.since, summary.silent), (at(0), vec![DropletId(5)]));

    tally.cut(DropletId(6));
    tally.add(DropletId(6), at(89), &request("/", 200));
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
        tally.add(DropletId(1), at(0), &facts);
    }
    add(&mut tally, ALL, 20, &request("/pay", 500));

    assert!(tally.names(Field::Path).count() <= MAX_NAMES);
    let Summary { paths, total, .. } = summarise(&mut tally);
    assert_eq!((&*paths[0].name, paths[1].counts.requests), ("GET /pay", 300));
    assert_eq!(Counts::sum(paths.iter().map(|row| row.counts)), total);
}

#[test]
fn variable_parts_are_folded() {
    for (target, name) in [
        ("/?a=/b.css", "/"),
        ("/v2/items/7/parts", "/v2/items/*"),
        ("https://shop.example/u/a1b2c3/", "/u/*"),
        ("/app.CSS?v=1", "static files"),
        ("/`reboot`", "/'reboot'"),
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
