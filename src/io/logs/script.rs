//! The shell script that prints a droplet's log. Its first line is the droplet's time.

use shell_words::{join, quote};

use super::{LogEnd, LogQuery};
use crate::io::ssh::join_for_any_shell;
use crate::model::cluster::LogSource;

/// The line that says that the system's journal is not readable. `journalctl` succeeds anyway.
pub const JOURNAL_DENIED: &str = "dropscale-journal-denied";

/// Starts a line of the script itself: a word and its value.
pub const MARK: &str = "dropscale-says ";

/// The line after the past, if the logs of web servers are read.
pub const PAST_ENDS: &str = "dropscale-says past ends";

const WEB_LOGS: &str = include_str!("../../../assets/web_logs.sh");

const COMPRESSED: &str = "*.gz|*.bz2|*.xz|*.zst|*.lz4|*.zip";

/// Continues a loop over files if `$f` is already in `$@`, also under another name.
const SKIP_KNOWN: &str =
    r#"for known do if [ "$f" = "$known" ] || [ "$f" -ef "$known" ]; then continue 2; fi; done"#;

/// The most lines of a droplet that are searched for a text or a moment.
const MAX_SEARCHED_LINES: usize = 100_000;

/// Ends the script and its children when its input closes. Without a terminal, `sshd` would let
/// them run forever.
const END_WITH_INPUT: &str =
    "exec 3<&0 </dev/null 2>&1; (cat <&3; kill -TERM -$$) >/dev/null 2>&1 &";

/// Returns the command for the user's shell, which may be any shell.
pub fn command(query: &LogQuery) -> String {
    // One extra line shows whether the limit was exceeded.
    let lines = past_lines_to_read(query) + 1;
    let body = match &query.source {
        LogSource::Journal(units) => {
            let JournalScript { past, follow } = journal(units, query, lines);
            format!("{CHECK_JOURNAL} || exit; {past}; {follow}")
        }
        LogSource::Files(paths) => {
            // The subshell keeps the script's locale and variables away from `tail`.
            let variables = format!("since={} mark='{MARK}'", query.since.as_second());
            files(paths, query, lines, &format!("({variables}\n{WEB_LOGS}report_rotated \"$@\")"))
        }
        LogSource::Command(command) => {
            format!("DROPSCALE_SINCE={} sh -c {}", query.since.as_second(), quote(command))
        }
    };
    exec_until_input_closes(&format!("date '+%s %z %N'; {body}"))
}

/// Returns the command for a summary. Besides the lines of [`command`], it prints the rotated parts of
/// named files, or the logs of web servers if no source is named.
pub fn command_for_summary(query: &LogQuery) -> String {
    /// Extra lines to read, because the search for a time in a file can overshoot.
    const SPARE_LINES: usize = 1000;

    let lines = past_lines_to_read(query) + 1;
    let body = match &query.source {
        LogSource::Files(paths) => files(paths, query, lines, r#"print_rotated "$@""#),
        source if *source == LogSource::default() => journal_and_web_logs(query, lines),
        _ => return command(query),
    };

    let end = match query.end {
        LogEnd::At(at) => (at.as_second() + 1).to_string(),
        LogEnd::Now | LogEnd::Never => String::new(),
    };
    let since = query.since.as_second();
    let follows = if query.end == LogEnd::Never { "yes" } else { "" };
    let lines = lines + SPARE_LINES;
    let variables =
        format!("since={since} end={end} follows={follows} lines={lines} mark='{MARK}'");
    exec_until_input_closes(&["date '+%s %z %N'", &variables, WEB_LOGS, &body].join("\n"))
}

fn journal_and_web_logs(query: &LogQuery, lines: usize) -> String {
    let JournalScript { past, follow } = journal(&[], query, lines);
    let past = format!("if {CHECK_JOURNAL}; then {past}; fi; print_web_logs; echo {PAST_ENDS}");
    if query.end != LogEnd::Never {
        return past;
    }

    // `grep` writes whole lines, so that those of the journal and the files do not mix.
    format!(
        "{past}; follow_web_logs; {{ {follow} || echo {MARK}exit $?; }} | grep -a --line-buffered ''; wait"
    )
}

fn exec_until_input_closes(script: &str) -> String {
    let script = format!("{END_WITH_INPUT} {script}");
    format!("exec {}", join_for_any_shell(&["sh", "-c", &script]))
}

/// How many lines of cloud-init's output the final logs of a failed clone have. This constant and
/// the next two must match `assets/dispatch.sh`.
pub const CLOUD_INIT_LINES: usize = 20;
pub const FINAL_LOG_LINES: usize = 100;
pub const LOG_FOLLOWS: &str = "dropscale-log-follows";

/// Returns the command for the end of cloud-init's output and of the log. The dispatcher recognises
/// it by its comment.
pub fn final_logs(source: &LogSource) -> String {
    let log = match source {
        LogSource::Journal(units) => {
            let units = unit_options(units);
            format!("journalctl -q --no-pager -o short-iso -n {FINAL_LOG_LINES} {units}")
        }
        LogSource::Files(paths) => {
            // The newest file comes last, so that its lines are the ones that are kept.
            let oldest_first = format!("ls -dtr -- {}", quote_patterns(paths));
            let print_end = format!(r#"tail -n {FINAL_LOG_LINES} -- "$f"; echo"#);
            let print_unless_compressed =
                format!("case $f in {COMPRESSED}) ;; *) {print_end};; esac");
            let print_once =
                format!(r#"{SKIP_KNOWN}; set -- "$@" "$f"; {print_unless_compressed}"#);
            format!("{oldest_first} | while IFS= read -r f; do {print_once}; done")
        }
        LogSource::Command(command) => {
            format!("DROPSCALE_SINCE=$(($(date +%s) - 600)) sh -c {}", quote(command))
        }
    };

    let cloud_init =
        format!("tail -n {CLOUD_INIT_LINES} /var/log/cloud-init-output.log 2>/dev/null");
    let script = format!("{cloud_init}; echo; echo {LOG_FOLLOWS}; {log}");
    format!("# dropscale-last-words\n{}", exec_until_input_closes(&script))
}

/// Returns how many of the last lines the droplet sends.
pub fn past_lines_to_read(query: &LogQuery) -> usize {
    match (&query.source, query.end) {
        (LogSource::Files(_), LogEnd::At(_)) => MAX_SEARCHED_LINES,
        _ if query.grep.is_empty() => query.max_past_lines,
        _ => MAX_SEARCHED_LINES,
    }
}

/// Returns the script for log files. It first prints each file's end and modification time, which
/// reveal its time zone. `before_lines` is a command that gets the files in `$@`.
fn files(paths: &[String], query: &LogQuery, lines: usize, before_lines: &str) -> String {
    let patterns = quote_patterns(paths);
    let print_change_time =
        format!(r#"printf '\n{MARK}changed %s %s\n' "$(date -r "$f" +%s)" "$f""#);
    // The loop collects the uncompressed files in `$@`, which `tail` then gets. Links come last,
    // because only a file's own name leads to its rotated parts.
    let start = format!(
        r#"for wanted in file link; do for f in {patterns}; do
             if [ -L "$f" ]; then kind=link; else kind=file; fi;
             [ $kind = $wanted ] || continue;
             {SKIP_KNOWN};
             case $f in {COMPRESSED}) printf '{MARK}compressed %s\n' "$f"; continue;; esac;
             set -- "$@" "$f";
             [ -f "$f" ] && [ -r "$f" ] || continue;
             echo {MARK}sample starts; tail -n 100 -- "$f"; {print_change_time};
           done; done;
           [ $# -gt 0 ] || exit 1;
           {before_lines};
           tail -v -n {lines}"#
    );

    if query.end == LogEnd::Never {
        format!("{start} {}", follow_files(&patterns, lines))
    } else {
        format!(r#"{start} -- "$@""#)
    }
}

/// Completes the call of `tail` so that it follows the files in `$@`, and starts another `tail` for
/// each file that appears later.
fn follow_files(patterns: &str, lines: usize) -> String {
    let print_line = format!(r#"printf '{MARK}line %s\t%s\n' "$f" "$line""#);
    // A new file whose name starts with a known one is its rotated copy. During a rotation, a link
    // can point to nothing.
    format!(
        r#"-F -- "$@" & main=$!;
           while sleep 1 && kill -0 $main 2>/dev/null; do for f in {patterns}; do
             for known do case $f in "$known"*|{COMPRESSED}) continue 2;; esac; done;
             [ -e "$f" ] || continue;
             {SKIP_KNOWN};
             set -- "$f" "$@";
             tail -n {lines} -F -- "$f" | while IFS= read -r line; do {print_line}; done &
           done; done;
           wait $main"#
    )
}

const CHECK_JOURNAL: &str = "journalctl --version >/dev/null";

struct JournalScript {
    past: String,
    /// The command that follows new lines. Empty if the query has an end.
    follow: String,
}

/// Returns the commands for the systemd journal. They read old lines backwards, because versions of
/// `journalctl` disagree on what `--lines` means together with `--since`.
fn journal(units: &[String], query: &LogQuery, lines: usize) -> JournalScript {
    let units = unit_options(units);
    let read = format!(
        "journalctl -q --all -o json --output-fields=MESSAGE,PRIORITY,SYSLOG_IDENTIFIER {units}"
    );
    let (until, follow) = match query.end {
        LogEnd::At(at) => ((at.as_second() + 1).to_string(), String::new()),
        LogEnd::Now => ("$(($(date +%s) + 1))".to_owned(), String::new()),
        LogEnd::Never => ("$(date +%s)".to_owned(), format!("{read} -f --no-tail --since @$until")),
    };
    let since = query.since.as_second().max(0);

    let check_access =
        format!(r#"[ -n "$(journalctl -q --system -n 1 2>/dev/null)" ] || echo {JOURNAL_DENIED}"#);
    let newest_first = format!("{read} -r --since @{since} --until @$until || echo {MARK}exit $?");
    let past = format!("[ {since} -gt $until ] || {{ {newest_first}; }} | head -n {lines} | tac");
    JournalScript { past: format!("{check_access}; until={until}; {past}"), follow }
}

fn unit_options(units: &[String]) -> String {
    join(units.iter().map(|unit| format!("--unit={unit}")))
}

fn quote_patterns(paths: &[String]) -> String {
    paths.iter().map(|path| quote_pattern(path)).collect::<Vec<_>>().join(" ")
}

/// Quotes a path, except for `*` and a leading `~/`.
fn quote_pattern(path: &str) -> String {
    let (home, rest) = path.strip_prefix("~/").map_or(("", path), |rest| ("~/", rest));
    home.to_owned() + &rest.split('*').map(quote).collect::<Vec<_>>().join("*")
}

#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;
    use std::process::Command;

    use jiff::Timestamp;

    use super::*;

    /// Returns what a script prints in a folder that has a log under three names, and its rotated part.
    fn output_of(script: &str) -> String {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().join("nginx");
        fs::create_dir(&folder).unwrap();
        fs::write(folder.join("shop-access.log.1"), "older\n").unwrap();
        fs::write(folder.join("shop-access.log"), "newer\n").unwrap();
        symlink("shop-access.log", folder.join("current-access.log")).unwrap();
        fs::hard_link(folder.join("shop-access.log"), folder.join("twin-access.log")).unwrap();

        let variables = format!("since=0 end= follows= lines=100 mark='{MARK}'");
        let mut shell = Command::new("sh");
        shell.current_dir(folder).env("DROPSCALE_LOG_ROOT", root.path());
        let output = shell.arg("-c").arg([&variables, WEB_LOGS, script].join("\n")).output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    }

    #[test]
    fn each_file_is_read_once() {
        let query = LogQuery {
            source: LogSource::default(),
            since: Timestamp::UNIX_EPOCH,
            end: LogEnd::Now,
            grep: String::new(),
            max_past_lines: 100,
        };
        let mut outputs = vec![output_of("print_web_logs")];
        for patterns in [
            &["shop*.log", "shop-a*.log"][..],
            &["*.log"],
            &["shop-access.log", "./shop-access.log"],
            &["shop-access.log", "../nginx/shop-access.log.1"],
        ] {
            let paths: Vec<String> = patterns.iter().map(ToString::to_string).collect();
            let output = output_of(&files(&paths, &query, 100, r#"print_rotated "$@""#));
            // The samples come before the first heading.
            outputs.push(output.split_once("==> ").unwrap().1.to_owned());
        }

        for output in outputs {
            let counts = ["older\n", "newer\n"].map(|line| output.matches(line).count());
            assert_eq!(counts, [1, 1], "{output}");
        }
    }
}
