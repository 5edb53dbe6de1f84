//! With several clusters, a suggested command names its own.

use dropscale::model::findings::Level;
use dropscale::util::advice::dropscale;
use dropscale::worker::Event;

use super::*;

fn report_problem(screen: &mut Screen, cluster: usize) {
    screen.update(|state| {
        let text = dropscale("doctor --fix").into();
        let kind = EventKind::Finding { level: Level::Warning, droplet: None, text };
        let event = Event::new(99, fixtures::now(), kind);
        Arc::make_mut(&mut state.clusters[cluster].events).push(event);
    });
}

#[test]
fn a_message_about_another_cluster_names_that_one() {
    let mut screen = Screen::with(two_clusters(), fixtures::options(), (200, 60));
    report_problem(&mut screen, 1);
    screen.expect("dropscale doctor --fix --cluster jobs");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn no_page_or_dialog_suggests_a_command_without_its_cluster() {
    let mut state = Fixture::new(4).findings().build();
    state.clusters.push(two_clusters().clusters.remove(1));

    let mut suggestions = 0;
    for keys in ["e", "", "w", "R", "d", "u", "x"] {
        let mut screen = Screen::with(state.clone(), fixtures::options(), (300, 60));
        report_problem(&mut screen, 0);
        screen.keys(keys);
        for line in screen.text().lines() {
            for (_, command) in ["doctor", "adopt", "down", "attach", "power-on", "deploy"]
                .iter()
                .filter_map(|name| line.split_once(&format!("dropscale {name}")))
            {
                assert!(command.contains("--cluster web"), "{keys}: {line}");
                suggestions += 1;
            }
        }
    }
    assert!(suggestions > 0);
}
