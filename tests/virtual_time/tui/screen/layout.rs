//! Keys move as the page looks, no room is spent on nothing, and no text is cut off.

use super::live::{batches, incident, refuse_login};
use super::*;

/// Opens Live with web-base, web001 and web002 above web003 and web004.
fn grid() -> Screen {
    let mut screen = Screen::new(Fixture::new(5));
    screen.keys("p");
    screen.app.add_live(batches(&screen.state, -100..1, incident));
    screen.draw();
    screen
}

fn selected(screen: &mut Screen) -> DropletId {
    let tasks = screen.keys("S");
    let [.., Task::Ssh(droplet)] = &tasks[..] else { panic!("{tasks:?}") };
    droplet.id
}

#[track_caller]
fn row_with(screen: &Screen, text: &str) -> String {
    screen.expect(text);
    screen.text().lines().find(|line| line.contains(text)).unwrap().to_owned()
}

fn has_sparkline(row: &str) -> bool {
    row.chars().filter(|c| ('▁'..='█').contains(c)).count() >= 5
}

#[test]
fn arrows_move_through_the_grid_and_stop_at_its_edges() {
    let mut screen = grid();
    let moves = [
        ("h", 0),
        ("k", 0),
        ("j", 3),
        ("j", 3),
        ("h", 3),
        ("l", 4),
        ("l", 4),
        ("k", 1),
        ("l", 2),
        ("l", 2),
        ("j", 4),
        ("h", 3),
    ];
    for (key, number) in moves {
        screen.keys(key);
        assert_eq!(selected(&mut screen), clone(number), "after {key}");
        screen.expect("● now");
    }
}

#[test]
fn the_panels_of_the_overview_move_in_the_same_way() {
    let mut screen = Screen::with(Fixture::new(2).build(), fixtures::options(), (200, 60));
    screen.keys("j");
    assert_eq!(selected(&mut screen), BASE);
    screen.keys("l");
    assert_eq!(selected(&mut screen), clone(1));
}

#[test]
fn the_time_bar_leads_into_the_past_where_every_panel_can_be_selected() {
    let mut screen = grid();
    screen.expect("Z freeze ━");
    screen.keys(" hh");
    screen.expect("━← 11:59:58 →─");

    screen.keys("jlj");
    screen.expect("[ 11:59:58 ]");
    assert_eq!(selected(&mut screen), clone(4));
    screen.keys("kkl");
    screen.expect("← 11:59:59 →");
    screen.keys("g");
    screen.expect("11:58:20 ← 11:58:20 →─");

    screen.keys("j  ");
    screen.expect("━← 12:00:00 → 12:00:00");
}

#[test]
fn in_a_list_left_still_goes_back_in_time() {
    let mut screen = grid();
    screen.resize(80, 24);
    screen.keys("h");
    screen.expect("← 11:59:59 →");
}

#[test]
fn droplets_that_refuse_the_login_keep_their_sparklines() {
    for (refusing, size) in pairs(["web", "web001"], [(80, 24), (120, 36)]) {
        let mut screen = Screen::with(Fixture::new(3).build(), fixtures::options(), size);
        screen.keys("p");
        screen.app.add_live(batches(&screen.state, -60..1, |story| refuse_login(story, refusing)));
        screen.press(KeyCode::Esc);
        for name in ["web-base", "web001", "web002"] {
            let row = row_with(&screen, &format!("{name:10}● healthy"));
            assert!(has_sparkline(&row), "{}", screen.text());
        }
    }
}

#[test]
fn the_list_of_two_droplets_has_no_empty_rows() {
    for size in [(120, 36), (170, 44)] {
        let screen = Screen::with(Fixture::new(2).max(9).build(), fixtures::options(), size);
        let text = screen.text();
        let list = text.lines().skip_while(|line| !line.contains("NAME")).skip(1);
        assert_eq!(list.take_while(|line| line.starts_with('│')).count(), 2, "{text}");
    }
}

fn clusters_with(other: Fixture, size: (u16, u16)) -> Screen {
    let mut state = two_clusters();
    let spec = Arc::clone(&state.clusters[1].spec);
    state.clusters[1] = other.build().clusters.remove(0);
    state.clusters[1].spec = spec;
    let mut screen = Screen::with(state, fixtures::options(), size);
    screen.keys("o");
    screen
}

#[test]
fn the_page_of_clusters_sums_them_up_and_names_their_problems() {
    let mut screen = clusters_with(Fixture::new(4).findings(), (80, 24));
    screen.expect("2 clusters: 7 droplets for $");
    assert!(screen.text().lines().nth(2).unwrap().contains(" jobs  "), "{}", screen.text());
    assert!(has_sparkline(&row_with(&screen, "3 of 3")), "{}", screen.text());
    screen.keys("j");
    snapshot("clusters-80x24", &screen);

    screen.resize(50, 12);
    screen.expect("AUTOSCALING");
}

#[test]
fn a_cluster_that_was_not_read_does_not_count_as_empty() {
    clusters_with(Fixture::new(4).starting(), (80, 24)).expect("and 1 cluster not read yet");
}

#[test]
fn each_cluster_has_its_state_of_autoscaling_and_its_operation() {
    let screen = clusters_with(Fixture::new(4).manual().scaling_up(), (120, 36));
    assert!(row_with(&screen, "3 of 3").ends_with("on here"), "{}", screen.text());
    screen.expect("off          Scaling up");
}

#[test]
fn the_whole_selected_row_is_highlighted() {
    for (name, keys) in pairs(["default", "dark", "light"], ["j", "o"]) {
        let options = Options { theme: Theme::named(name).unwrap(), ..fixtures::options() };
        let mut screen = Screen::with(two_clusters(), options, (80, 24));
        screen.keys(keys);
        let rows = screen.buffer().content.chunks(80).skip(1);
        let lengths = rows.map(|row| row.iter().filter(|cell| cell.bg != Color::Reset).count());
        let highlighted: Vec<usize> = lengths.filter(|length| *length > 0).collect();
        assert!(
            matches!(highlighted[..], [length] if length >= 76),
            "{name}, {keys}: {highlighted:?}"
        );
    }
}

#[test]
fn the_list_names_its_order() {
    for size in [(80, 24), (120, 36)] {
        let mut screen = Screen::with(Fixture::new(4).build(), fixtures::options(), size);
        screen.expect("Each droplet oldest first");
        screen.expect("AGE▼");
        screen.update_observation(|seen| {
            seen.members[2].health = dropscale::cluster::Health::Unhealthy;
        });
        screen.expect("problems first, then oldest");

        screen.keys(":sort cpu");
        screen.press(KeyCode::Enter);
        screen.expect_absent("oldest");
        screen.expect_absent("AGE▼");
    }
}

#[test]
fn the_age_of_the_data_changes_once_a_minute() {
    let after = |seconds, size| {
        let now = fixtures::now() + jiff::SignedDuration::from_secs(seconds);
        let clock = Arc::new(dropscale::simulator::TokioClock::starting_at(now));
        let options = Options { clock, ..fixtures::options() };
        let text = Screen::with(Fixture::new(4).build(), options, size).text();
        let age = regex::Regex::new(r"data (\S+) old").unwrap();
        age.captures(&text).unwrap_or_else(|| panic!("{text}"))[1].to_owned()
    };
    for size in [(60, 14), (80, 24), (200, 60)] {
        assert_eq!([0, 20, 65].map(|seconds| after(seconds, size)), ["1m", "1m", "2m"]);
    }
}

#[test]
fn in_a_large_terminal_the_chart_of_why_takes_the_spare_rows() {
    let mut screen = Screen::with(Fixture::new(4).build(), fixtures::options(), (200, 60));
    screen.keys("w");
    let text = screen.text();
    let rows: Vec<&str> = text.lines().collect();
    assert!(rows.iter().position(|row| row.starts_with('╰')).unwrap() > 30, "{text}");
    assert!(rows[58].starts_with('╰'), "{text}");
}

#[test]
fn the_panels_of_a_release_end_with_their_content() {
    let mut screen = Screen::with(Fixture::new(4).build(), fixtures::options(), (200, 60));
    screen.keys("R");
    let text = screen.text();
    let rows: Vec<&str> = text.lines().collect();
    let first = |corner| rows.iter().position(|row| row.starts_with(corner)).unwrap();
    assert_eq!(first('╰') - first('╭') + 1, 14, "{text}");
    let last = rows.iter().rposition(|row| row.starts_with('╰')).unwrap();
    assert_eq!(last - first('╰'), 3, "an empty list of snapshots has one row:\n{text}");
}
