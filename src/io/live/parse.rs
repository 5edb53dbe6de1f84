//! Turns the responses of the probe into samples. They are untrusted: what is not plausible is
//! unknown, and all lists are limited.

use std::collections::BTreeMap;
use std::mem;
use std::ops::Range;
use std::sync::Arc;

use super::{Disk, Gauge, LiveSample, ProgramUsage, SCAN_INTERVAL_S, Scan};
use crate::util::text::{escape, fit};

const MAX_PROGRAMS: usize = 150;
const MAX_DISKS: usize = 24;
/// The usage from which an in-memory file system is shown. Every machine has nearly empty ones.
const SHOWN_MEMORY_DISK_PERCENT: f64 = 25.0;
const DISK_INTERVAL_S: i64 = 20;
const COUNTERS: [&str; 11] = [
    "uptime",
    "cpu",
    "load",
    "stalled-cpu",
    "stalled-memory",
    "stalled-io",
    "memory",
    "oom",
    "net",
    "tcp",
    "programs",
];
/// The positions of the counters in the probe's line `cpu`.
const ALL_TICKS: Range<usize> = 1..9;
const PROCESS_TICKS: Range<usize> = 1..4;
const IDLE_TICKS: Range<usize> = 4..6;
const IOWAIT_TICKS: Range<usize> = 5..6;
const STEAL_TICKS: Range<usize> = 8..9;
/// The positions of the counters in the probe's line `net`.
const RECEIVED_BYTES: Range<usize> = 0..1;
const SENT_BYTES: Range<usize> = 1..2;
/// The position of the value in a line that has only one counter.
const ONLY_VALUE: Range<usize> = 0..1;
/// The share of CPU time that unlisted processes must exceed to be listed as [`UNSEEN`].
const MIN_UNSEEN_SHARE: f64 = 0.02;
/// Stands for the CPU time of processes that have exited or are hidden.
const UNSEEN: &str = "[other]";

/// The numbers of one response, by the first word of their line.
#[derive(Default, Clone)]
struct Counters(BTreeMap<&'static str, Vec<f64>>);

impl Counters {
    fn get(&self, line: &str, place: usize) -> Option<f64> {
        self.0.get(line)?.get(place).copied()
    }

    fn insert(&mut self, line: &'static str, numbers: &str) {
        let numbers = numbers.split_whitespace().take(ALL_TICKS.end).map_while(parse_number);
        self.0.insert(line, numbers.collect());
    }

    fn cores(&self) -> Option<f64> {
        self.get("cpu", 0)
    }

    fn load_per_core(&self) -> Option<f64> {
        Some(self.get("load", 0)? / self.cores()?)
    }

    fn available_kib(&self) -> Option<f64> {
        self.get("memory", 1)
    }

    fn memory_percent(&self) -> Option<f64> {
        let total_kib = self.get("memory", 0)?;
        Some((1.0 - self.available_kib()? / total_kib) * 100.0)
    }

    /// Returns how much a sum of counters has grown.
    fn since(&self, earlier: &Self, line: &str, places: Range<usize>) -> Option<f64> {
        places.map(|place| Some(self.get(line, place)? - earlier.get(line, place)?)).sum()
    }
}

/// The time and counters of the previous program list, against which the next one is measured.
struct ScanStart {
    second: i64,
    counters: Counters,
}

/// The counters of two consecutive responses.
struct CounterGrowth<'a> {
    earlier: &'a Counters,
    now: &'a Counters,
    seconds: f64,
}

impl CounterGrowth<'_> {
    fn of(&self, line: &str, places: Range<usize>) -> Option<f64> {
        self.now.since(self.earlier, line, places)
    }

    fn cpu_percent(&self, places: Range<usize>) -> Option<f64> {
        let all_ticks = self.of("cpu", ALL_TICKS).filter(|ticks| *ticks > 0.0)?;
        // The kernel may correct iowait downwards.
        Some((self.of("cpu", places)? / all_ticks * 100.0).clamp(0.0, 100.0))
    }

    fn stalled_percent(&self, line: &str) -> Option<f64> {
        let microseconds = self.of(line, ONLY_VALUE)?;
        Some((microseconds / self.seconds / 1e4).min(100.0))
    }

    fn megabits_per_second(&self, places: Range<usize>) -> Option<f64> {
        Some(self.of("net", places)? / self.seconds * 8.0 / 1e6)
    }
}

/// The state of one connection.
#[derive(Default)]
pub struct ProbeParser {
    counters: Counters,
    previous: Counters,
    /// The programs of the current response. Their `cpu_percent` still holds ticks.
    programs: Vec<ProgramUsage>,
    scan_start: Option<ScanStart>,
    scan: Option<Arc<Scan>>,
    /// `Some` while a request for the disks is pending.
    new_disks: Option<Vec<Disk>>,
    disks_requested_at: i64,
    disks: Arc<Vec<Disk>>,
    /// The last line that is not from the probe, such as "awk: not found".
    pub message: Option<String>,
}

impl ProbeParser {
    /// Returns the next line for the probe, in which `p` asks for programs and `d` for disks.
    pub fn request(&mut self, second: i64) -> String {
        let mut request = String::new();

        // All droplets list their programs in the same seconds.
        let interval = second / SCAN_INTERVAL_S;
        if self.scan.as_ref().is_none_or(|scan| scan.end_s / SCAN_INTERVAL_S < interval) {
            request.push('p');
        }

        if second - self.disks_requested_at >= DISK_INTERVAL_S {
            if self.new_disks.is_some() {
                // The previous request is still pending, so a disk hangs.
                self.disks = Arc::default();
            } else {
                request.push('d');
                self.new_disks = Some(Vec::new());
                self.disks_requested_at = second;
            }
        }

        request.push('\n');
        request
    }

    /// Reads a line of the response. Returns true for its last one.
    pub fn read(&mut self, line: &str) -> bool {
        let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
        match word {
            "end" => return true,
            "program" if self.programs.len() < MAX_PROGRAMS => {
                self.programs.extend(parse_program(rest));
            }
            "exact" => {
                if let Some(program) = self.programs.last_mut() {
                    program.counts_shared_once = true;
                }
            }
            "disk" | "memory-disk" | "read-only" => {
                if let Some(disks) = &mut self.new_disks {
                    read_disk(word, rest, disks);
                }
            }
            "disks" => self.disks = Arc::new(self.new_disks.take().unwrap_or_default()),
            _ => match COUNTERS.into_iter().find(|known| *known == word) {
                Some(counter) => self.counters.insert(counter, rest),
                None => self.message = Some(printable(line, 100)),
            },
        }
        false
    }

    /// Finishes a response. The first one gives no sample, and neither does one whose counters were
    /// reset.
    pub fn finish(&mut self, second: i64) -> Option<LiveSample> {
        self.finish_scan(second);

        let earlier = mem::take(&mut self.previous);
        let now = mem::take(&mut self.counters);
        let sample = self.sample_between(&earlier, &now, second);
        self.previous = now;
        sample
    }

    fn sample_between(
        &self,
        earlier: &Counters,
        now: &Counters,
        second: i64,
    ) -> Option<LiveSample> {
        let seconds = now.since(earlier, "uptime", ONLY_VALUE)?;
        if seconds <= 0.0 {
            return None;
        }

        let growth = CounterGrowth { earlier, now, seconds };
        let uptime_s = now.get("uptime", 0)?;
        let sample = LiveSample::new(second, uptime_s, self.scan.clone(), Arc::clone(&self.disks))
            .with(Gauge::Cpu, growth.cpu_percent(IDLE_TICKS).map(|idle| 100.0 - idle))
            .with(Gauge::Steal, growth.cpu_percent(STEAL_TICKS))
            .with(Gauge::IoWait, growth.cpu_percent(IOWAIT_TICKS))
            .with(Gauge::Load, now.load_per_core())
            .with(Gauge::CpuPressure, growth.stalled_percent("stalled-cpu"))
            .with(Gauge::MemoryPressure, growth.stalled_percent("stalled-memory"))
            .with(Gauge::IoPressure, growth.stalled_percent("stalled-io"))
            .with(Gauge::Memory, now.memory_percent())
            .with(Gauge::FreeMemory, now.available_kib().map(|kib| kib * 1024.0 / 1e6))
            .with(Gauge::OomKills, growth.of("oom", ONLY_VALUE))
            .with(Gauge::Inbound, growth.megabits_per_second(RECEIVED_BYTES))
            .with(Gauge::Outbound, growth.megabits_per_second(SENT_BYTES))
            .with(Gauge::Connections, now.get("tcp", 0));
        Some(sample)
    }

    fn finish_scan(&mut self, second: i64) {
        // A droplet without free memory cannot list its programs. The old list must not look
        // current.
        if self.scan.as_ref().is_some_and(|scan| second - scan.end_s > 3 * SCAN_INTERVAL_S) {
            self.scan = None;
        }
        if let Some(scan) = self.take_scan(second) {
            self.scan = Some(Arc::new(scan));
        }
    }

    /// Returns the programs of this response, if it lists any. The first list is only a baseline.
    fn take_scan(&mut self, second: i64) -> Option<Scan> {
        let mut programs = mem::take(&mut self.programs);
        let now = &self.counters;
        let is_complete = now.get("programs", 0)? > 0.0;
        let start = self.scan_start.replace(ScanStart { second, counters: now.clone() })?;

        let all_ticks =
            now.since(&start.counters, "cpu", ALL_TICKS).filter(|ticks| *ticks > 0.0)?;
        let process_ticks = now.since(&start.counters, "cpu", PROCESS_TICKS)?;
        convert_ticks_to_percent(&mut programs, process_ticks, all_ticks);

        let previous = self.scan.as_deref();
        Some(Scan::new((start.second, second), now.cores()?, is_complete, programs, previous))
    }
}

/// Converts `cpu_percent`, which holds ticks until here. Ticks of unlisted processes get an entry.
fn convert_ticks_to_percent(programs: &mut Vec<ProgramUsage>, process_ticks: f64, all_ticks: f64) {
    let listed_ticks: f64 = programs.iter().map(|program| program.cpu_percent).sum();
    let unseen_ticks = process_ticks - listed_ticks;
    if unseen_ticks > all_ticks * MIN_UNSEEN_SHARE {
        programs.push(ProgramUsage {
            name: UNSEEN.into(),
            cpu_percent: unseen_ticks,
            ..ProgramUsage::default()
        });
    }

    for program in programs {
        program.cpu_percent = (program.cpu_percent / all_ticks * 100.0).min(100.0);
    }
}

fn parse_number(text: &str) -> Option<f64> {
    text.parse().ok().filter(|number| (0.0..=u64::MAX as f64).contains(number))
}

fn printable(text: &str, width: usize) -> String {
    fit(&escape(&text.chars().take(width + 1).collect::<String>()), width)
}

fn parse_program(line: &str) -> Option<ProgramUsage> {
    let mut words = line.splitn(6, ' ');
    let mut next = || words.next()?.parse::<u32>().ok();
    let processes = next()?;
    let ticks = next()?;
    let memory_kib = next()?;
    let started_s = next()?;
    let pid = next()?;
    let name = printable(words.next()?, 20).into();

    Some(ProgramUsage {
        name,
        processes,
        cpu_percent: ticks.into(),
        memory_kib,
        counts_shared_once: false,
        started_s,
        pid,
    })
}

fn read_disk(word: &str, rest: &str, disks: &mut Vec<Disk>) {
    if word == "read-only" {
        let path = printable(rest, 60);
        for disk in disks.iter_mut().filter(|disk| disk.path == path) {
            disk.is_read_only = true;
        }
        return;
    }

    let Some(disk) = parse_disk(rest) else { return };
    let used_percent = disk.percent().max(disk.inodes_percent.unwrap_or(0.0));
    let is_shown = word == "disk" || used_percent >= SHOWN_MEMORY_DISK_PERCENT;
    if is_shown && disks.len() < MAX_DISKS {
        disks.push(disk);
    }
}

fn parse_disk(line: &str) -> Option<Disk> {
    let mut words = line.splitn(7, ' ');
    let mut next = || parse_number(words.next()?);
    let block_bytes = next()?;
    let blocks = next()?;
    let free = next()?;
    let available = next()?;
    let inodes = next()?;
    let free_inodes = next()?;

    // A file system without inodes gives NaN here, which becomes `None` below.
    let inodes_percent = ((1.0 - free_inodes / inodes) * 100.0).round();
    let disk = Disk {
        path: printable(words.next()?, 60),
        used_bytes: (blocks - free) * block_bytes,
        available_bytes: available * block_bytes,
        inodes_percent: if inodes_percent >= 0.0 { Some(inodes_percent) } else { None },
        is_read_only: false,
    };
    let is_plausible = free <= blocks && disk.percent().is_finite();
    is_plausible.then_some(disk)
}

#[cfg(test)]
mod tests {
    use strum::VariantArray;

    use super::*;

    const FIRST: &str = "uptime 10.00\ncpu 2 5000000000 0 0 0 50 0 0 0\nstalled-io 0\noom 3\nnet \
                         9000000000 0\nprograms 1";
    const SECOND: &str = "uptime 12.00\ncpu 2 5000000200 0 0 140 70 0 0 40\nload 3.0\nstalled-io \
                          500000\nmemory 1000 250\noom 4\nnet 9001000000 0\nprogram 2 120 64 7 99 \
                          a) \x1b[2J\nprograms 1\ndisk 4096 100 25 5 0 0 /mnt/my data\ndisks";

    fn respond(parser: &mut ProbeParser, second: i64, text: &str) -> Option<LiveSample> {
        parser.request(second);
        for line in text.lines() {
            parser.read(line);
        }
        parser.finish(second)
    }

    #[test]
    fn counters_become_rates() {
        let mut parser = ProbeParser::default();
        assert!(respond(&mut parser, 100, FIRST).is_none());
        let sample = respond(&mut parser, 102, SECOND).unwrap();
        let texts: Vec<String> = Gauge::VARIANTS
            .iter()
            .map(|&gauge| sample.get(gauge).map_or("-".to_owned(), |value| gauge.format(value)))
            .collect();
        assert_eq!(texts.join(" "), "60% 10% 5% 1.50 - - 25% 75% 0 MB 1 4.0 Mbps 0.0 Mbps - 94%");
        assert_eq!(
            sample.programs().map(ProgramUsage::summary).collect::<Vec<_>>(),
            [r"a) \x1b[2J 30%", "[other] 20%"]
        );
        assert_eq!(
            (sample.disks[0].path.as_str(), sample.disks[0].inodes_percent),
            ("/mnt/my data", None)
        );
        assert!(respond(&mut parser, 103, FIRST).is_none(), "a reset is a gap");
    }

    #[test]
    fn a_file_system_in_memory_is_listed_once_it_fills() {
        let mut parser = ProbeParser::default();
        respond(&mut parser, 100, FIRST);
        let disks = "memory-disk 1 100 99 99 9 9 /run\nmemory-disk 1 100 2 2 9 9 \
                     /dev/shm\nmemory-disk 1 100 99 99 9 0 /tmp\ndisks";
        let sample = respond(&mut parser, 102, &format!("uptime 12\n{disks}")).unwrap();
        assert_eq!(
            sample.disks.iter().map(|disk| &disk.path).collect::<Vec<_>>(),
            ["/dev/shm", "/tmp"]
        );
    }

    #[test]
    fn lists_that_stop_coming_become_unknown_and_a_hanging_disk_is_requested_once() {
        let mut parser = ProbeParser::default();
        respond(&mut parser, 100, FIRST);
        respond(&mut parser, 102, SECOND);
        assert_eq!(
            [103, 104, 120, 140].map(|second| parser.request(second)),
            ["\n", "p\n", "pd\n", "p\n"]
        );
        let sample = respond(&mut parser, 141, "uptime 51\nnet 0 0").unwrap();
        assert!(sample.scan.is_none());
        assert_eq!([Gauge::Disk, Gauge::Inbound].map(|gauge| sample.get(gauge)), [None, None]);
    }

    /// Set `DROPSCALE_FUZZ_ROUNDS` to run this test for longer.
    #[test]
    fn any_response_gives_plausible_values_and_safe_names() {
        let odd = [
            "",
            "-1",
            "NaN",
            "inf",
            "1e308",
            "1e-320",
            "0",
            "4294967295",
            "\u{202e}\x07",
            "\nprogram",
            "\ndisk",
        ];
        let mut rng = fastrand::Rng::with_seed(1);
        for _ in
            0..std::env::var("DROPSCALE_FUZZ_ROUNDS").map_or(2000, |rounds| rounds.parse().unwrap())
        {
            let mut parser = ProbeParser::default();
            for (second, text) in [(100, FIRST), (101, SECOND)] {
                let words: Vec<&str> = text
                    .split(' ')
                    .map(|word| *odd.get(rng.usize(..90)).unwrap_or(&word))
                    .collect();
                let Some(sample) = respond(&mut parser, second, &words.join(" ")) else { continue };
                let shares =
                    Gauge::VARIANTS.iter().filter(|gauge| gauge.key().ends_with("percent"));
                let mut shares = shares
                    .filter_map(|gauge| sample.get(*gauge))
                    .chain(sample.programs().map(|it| it.cpu_percent));
                assert!(shares.all(|share| (0.0..=100.0).contains(&share)), "{words:?}");
                assert!(
                    sample.programs().all(|it| it.name.chars().all(crate::util::text::is_safe)),
                    "{words:?}"
                );
            }
        }
    }
}
