//! Single words that are typed into the wrong pane, and the quick keys that resemble them.

use dropscale::cluster::{Pause, Release, ReleaseState, ScalerHeartbeat, Version};
use jiff::SignedDuration;

use super::release::after_release;
use super::resize::{let_wait, removal_of};
use super::session::{Session, TEXT_WARNING, cluster};
use super::*;

const IGNORED: &str = "Not confirmed: that looked like a word. Wait a second and press y";

/// Words that contain the keys of a change, and others that people type often.
const ENGLISH: &str = "
    add age ago aid air all already also and any ape app apple apply apt aqua are area ask ate awe
    away ayatollah aye baby bad bay body boy buddy busy buy bye bylaw byte can candy cap car cat
    city copy cry daddy data day deploy did dirty dowdy dry dud duddy duly duty dwarf dwell dyad
    dye dyed dyer dying dyke dynamic easy eat eddy empty era flat gap gay goodbye grubby guy guys
    had handy happy hat hay heady hereby hey hobby idea idyll jay jetty judy kay key kitty lady lap
    lay lobby obey okay pad party pay pity play pretty pupa quay ray read ready reply retry rowdy
    ruby ruddy rugby sandwich say sea sorry steady study tab tap tardy tea teddy thanks that the
    they thy tidy today toy try tweak two tycoon type typo tyre ugly ultra usual war way what why
    witty yay yes yet you
    API AWS Abby Andy Are Bye Can Cyan DNS Day Dye HTTPS Judy Katy Lady Nay Okay Pay Pyre SSH Say
    Sorry TLS Tidy Toby Type";

const COMMANDS: &str = "
    alias ansible apk apt aptitude awk aws base64 bash bat btop bzcat caddy cal cargo cat chattr clear
    curl date dig dmesg doas docker doctl dropscale dstat dyff eval exa exit fail2ban free gawk git
    grep gzip halt head helm history htop httpd iostat iptables java journalctl kill kubectl last
    ldd less logrotate lsattr make man mypy mysql nano netstat nginx npm passwd patch php pip psql
    pwd pydoc pypy pytest python3 rails rake reboot rsync ruby sar scp sed ssh stat stty sudo
    systemctl tac tail tar terraform tmux top tty type udevadm ufw ulimit umask uname uptime
    useradd vim wait watch wget whoami xargs yarn yay yum zcat a2enmod";

/// The gaps between keys: from 200 to 22 words a minute, and uneven fingers.
const PACES_MS: [&[u64]; 5] = [&[60], &[150], &[300], &[550], &[20, 400, 110]];

/// The states in which different keys make a change.
#[derive(Debug, Clone, Copy)]
enum State {
    AutoscalingOff,
    CloneSelected,
    AutoscalingHere,
    PausedHere,
    AutoscalingElsewhere,
    Releasing,
    AfterRelease,
}

const STATES: [State; 7] = [
    State::AutoscalingOff,
    State::CloneSelected,
    State::AutoscalingHere,
    State::PausedHere,
    State::AutoscalingElsewhere,
    State::Releasing,
    State::AfterRelease,
];

impl State {
    fn open(self) -> Session {
        let scales_here = matches!(self, Self::AutoscalingHere | Self::PausedHere);
        let keys = if matches!(self, Self::CloneSelected) { "j" } else { "" };
        let mut session = Session::new(cluster(scales_here), keys);
        match self {
            Self::AutoscalingOff | Self::CloneSelected | Self::AutoscalingHere => {}
            Self::PausedHere => session.screen.update_observation(|seen| {
                seen.pauses = vec![Pause { until: seen.at + SignedDuration::from_hours(1) }];
            }),
            Self::AutoscalingElsewhere => session.screen.update_observation(|seen| {
                seen.scaler_heartbeats =
                    vec![ScalerHeartbeat::new(fixtures::now(), true, (1, 9), "bastion")];
            }),
            Self::Releasing => session.screen.update_observation(|seen| {
                seen.release = Some(trial(seen));
                seen.releasing = Some(1);
            }),
            Self::AfterRelease => session.screen = after_release(ReleaseState::Accepted, "few"),
        }
        session
    }

    /// Returns keys that change something in this state.
    fn command(self) -> &'static str {
        match self {
            Self::AutoscalingOff => "ay",
            Self::CloneSelected => "by",
            Self::AutoscalingHere | Self::PausedHere => "a",
            Self::AutoscalingElsewhere => "ap",
            Self::Releasing | Self::AfterRelease => "ty",
        }
    }
}

fn trial(seen: &Observation) -> Release {
    let size = "s-1vcpu-1gb".to_owned();
    let in_use = Version { image: seen.snapshot.as_ref().unwrap().id, size };
    let other = Version { image: 7, ..in_use.clone() };
    Release { number: 1, state: ReleaseState::Trial, in_use, other, has_extra: false }
}

fn assert_harmless(word: &str, state: State, pace_ms: &[u64]) {
    let mut session = state.open();
    for (key, pause_ms) in word.chars().zip(pace_ms.iter().cycle()) {
        session.send(&key.to_string(), *pause_ms);
    }
    let has_quit = session.send("", 3000).tasks.contains(&Task::Quit);
    let has_stopped_autoscaling = has_quit && session.screen.state.clusters[0].auto;
    assert!(!has_stopped_autoscaling, "{word:?} in {state:?} at {pace_ms:?}");
    assert_eq!(session.changes(), [], "{word:?} in {state:?} at {pace_ms:?}");
}

#[test]
fn no_word_or_shell_command_changes_anything() {
    let commands = COMMANDS.split_whitespace().map(|command| format!("{command}\r"));
    let words = ENGLISH.split_whitespace().map(str::to_owned).chain(commands);
    for (word, (state, pace_ms)) in
        sample(211, pairs(words, pairs(STATES, PACES_MS).collect::<Vec<_>>()))
    {
        assert_harmless(&word, state, pace_ms);
    }
}

/// `e` stands for the keys that only show something.
#[test]
fn of_all_three_letters_only_repeated_keys_and_two_commands_change_anything() {
    const LETTERS: [char; 9] = ['a', 'b', 'd', 'e', 'p', 't', 'u', 'w', 'y'];
    const COMMANDS: [&str; 9] = ["ddy", "uuy", "ayy", "dyy", "uyy", "dyd", "dyu", "uyd", "uyu"];

    let words = pairs(pairs(LETTERS, LETTERS), LETTERS)
        .map(|((first, second), third)| String::from_iter([first, second, third]))
        .filter(|word| !COMMANDS.contains(&word.as_str()));
    for (word, state) in sample(101, pairs(words, STATES)) {
        assert_harmless(&word, state, &[200]);
    }
}

#[test]
fn the_same_keys_work_as_a_word_of_their_own() {
    for (state, pause_ms) in sample(3, pairs(STATES, [5, 100, 550, 900])) {
        // These dialogs ignore `y` in their first second.
        let keys = state.command();
        let pause_ms = if matches!(keys, "by" | "ty") { 1000 + pause_ms } else { pause_ms };
        let mut session = state.open().with_passing_time();
        let changes = session.send("r", 600).type_keys(keys, pause_ms).changes();
        assert_eq!(changes.len(), 1, "{state:?} at {pause_ms}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn quick_commands_need_no_pause() {
    let commands = [
        "dy",
        "ddy",
        "uuy",
        "u5y",
        "jjdy",
        "Gdy",
        "uky",
        "dyj",
        "dy\re",
        "j\rdy",
        "r\x1bdy",
        "r↓dy",
        "r/web001\rdy",
        "r:scale 2\ry",
    ];
    for (keys, pause_ms) in sample(3, pairs(commands, [70, 300])) {
        let changes = State::AutoscalingOff.open().type_keys(keys, pause_ms).changes();
        assert_eq!(changes.len(), 1, "{keys:?} at {pause_ms}");
    }
    assert_eq!(State::AutoscalingOff.open().type_keys("uyuy", 150).changes().len(), 2);
    assert_eq!(State::AutoscalingHere.open().type_keys("r:auto off\r", 70).changes().len(), 1);
}

#[test]
fn a_hurried_answer_leaves_its_dialog_open_and_counts_after_a_pause() {
    let mut session = State::AutoscalingOff.open();
    assert_eq!(session.type_keys("rdyy", 200).changes(), []);
    session.screen.expect(IGNORED);
    session.screen.expect("Deletes   web003");

    assert_eq!(session.send("y", 0).changes(), [down_to(3, &[clone(3)])]);
    session.screen.expect_absent(IGNORED);
}

#[test]
fn the_next_word_does_not_answer_the_dialog_that_a_word_has_left_open() {
    for word in ["yes", "you", "yum", "yarn"] {
        let mut session = State::AutoscalingOff.open();
        session.type_keys("tidy", 200).send("", 2000).screen.expect(IGNORED);
        assert_eq!(session.type_keys(word, 200).changes(), [], "{word}");
    }
}

#[test]
fn a_word_that_would_have_changed_something_is_reported() {
    let cases = [
        ("dye", State::AutoscalingOff),
        ("tid\t\r", State::AutoscalingOff),
        ("cat", State::AutoscalingHere),
        ("all", State::AutoscalingHere),
        ("app", State::AutoscalingElsewhere),
    ];
    for (word, state) in cases {
        let mut session = state.open();
        assert_eq!(session.type_keys(word, 200).changes(), [], "{word}");
        session.screen.expect(TEXT_WARNING);
    }
}

#[test]
fn a_word_withdraws_no_waiting_change() {
    for (word, changes) in [("dw", 1), ("dwell", 0), ("rdw", 0)] {
        let mut session = State::AutoscalingOff.open();
        let_wait(&mut session.screen, removal_of(3));
        assert_eq!(session.type_keys(word, 200).changes().len(), changes, "{word}");
    }
}
