//! Measures terminal programs: startup time, output and CPU usage while idle, response time to
//! keys, and memory. Compare several programs on the same machine, since the numbers depend on it.
//! Needs Linux.
//!
//! `cargo run --profile dist --example terminal_cost -- --command "target/dist/dropscale demo"
//! --command btop`

mod measures;
mod process;
mod program;

use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use measures::{Figures, Plan};
use program::Size;

/// Measure terminal programs
#[derive(Debug, Parser)]
struct Arguments {
    /// A program with its arguments, separated by spaces; can be repeated
    #[arg(long, required = true, value_name = "COMMAND")]
    command: Vec<String>,
    /// Columns and rows of the terminal
    #[arg(long, default_value = "120x36", value_name = "COLUMNSxROWS", value_parser = size)]
    size: Size,
    /// How often each program is started to measure its startup time
    #[arg(long, default_value_t = 11)]
    starts: usize,
    /// Characters to type after the start
    #[arg(long, default_value = "", value_name = "TEXT")]
    first_keys: String,
    /// Seconds to wait after the start
    #[arg(long, default_value_t = 10)]
    settle: u64,
    /// Seconds to measure the idle program
    #[arg(long, default_value_t = 60)]
    idle: u64,
    /// The number of keys to press
    #[arg(long, default_value_t = 300)]
    presses: usize,
    /// The keys to press in turn: up, down, left, right, home, end, or a character
    #[arg(long, value_delimiter = ',', default_value = "down,up")]
    keys: Vec<String>,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let plan = Plan {
        size: arguments.size,
        starts: arguments.starts,
        first_keys: arguments.first_keys.into_bytes(),
        settle: Duration::from_secs(arguments.settle),
        idle: Duration::from_secs(arguments.idle),
        presses: arguments.presses,
        keys: arguments.keys.iter().map(|key| bytes(key)).collect(),
    };
    println!("{HEADINGS}");
    for command in &arguments.command {
        match measures::measure(command, &plan) {
            Ok(figures) => println!("{}", row(&figures, command)),
            Err(error) => {
                eprintln!("{command}: {error}");
                return ExitCode::FAILURE;
            }
        }
    }
    println!("\n{EXPLANATION}");
    ExitCode::SUCCESS
}

const HEADINGS: &str = "\
   first frame ms │           idle                       │ response to a key, ms        │   peak │
  median    worst │    B/s  bursts/s  silent s     CPU % │   p50     p99    max  missed │    MiB │ \
                        command";

const EXPLANATION: &str = "\
first frame: from the start to the first visible character. bursts: output without a pause of 5 ms.
silent: seconds without output. CPU: of one core, all threads. peak: largest resident memory.";

fn row(figures: &Figures, command: &str) -> String {
    let Figures { starts, idle, responses, peak_bytes } = figures;
    format!(
        "{:8.1} {:8.1} │ {:6.0} {:9.2} {:>9} {:9.2} │ {:5.1} {:7.1} {:6.1} {:7} │ {:6.1} │ \
         {command}",
        starts.quantile(0.5),
        starts.quantile(1.0),
        idle.bytes_per_second,
        idle.bursts_per_second,
        format!("{}/{}", idle.silent_seconds, idle.seconds),
        idle.cpu_percent,
        responses.times.quantile(0.5),
        responses.times.quantile(0.99),
        responses.times.quantile(1.0),
        responses.missed,
        peak_bytes / (1024.0 * 1024.0),
    )
}

fn size(text: &str) -> Result<Size, String> {
    let wrong = || format!("{text:?} is not a size. Example: 120x36");
    let (columns, rows) = text.split_once('x').ok_or_else(wrong)?;
    match (columns.parse(), rows.parse()) {
        (Ok(columns), Ok(rows)) => Ok((columns, rows)),
        _ => Err(wrong()),
    }
}

/// Returns what a terminal sends for a key.
fn bytes(key: &str) -> Vec<u8> {
    let bytes = match key {
        "up" => "\x1b[A",
        "down" => "\x1b[B",
        "right" => "\x1b[C",
        "left" => "\x1b[D",
        "home" => "\x1b[H",
        "end" => "\x1b[F",
        character => character,
    };
    bytes.as_bytes().to_vec()
}
