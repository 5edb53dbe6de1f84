//! The measurements.

use std::time::{Duration, Instant};
use std::{io, thread};

use crate::process;
use crate::program::{Chunk, Program, Size};

/// How long to wait for the first output, or for a program to become idle.
const TIMEOUT: Duration = Duration::from_secs(10);
/// A pause that ends a burst.
const PAUSE: Duration = Duration::from_millis(5);
/// Later output is not a response to a key.
const MAX_RESPONSE_TIME: Duration = Duration::from_millis(500);
/// A key is pressed after this long without output.
const IDLE: Duration = Duration::from_millis(20);

/// What to measure.
pub struct Plan {
    pub size: Size,
    pub starts: usize,
    pub first_keys: Vec<u8>,
    pub settle: Duration,
    pub idle: Duration,
    pub presses: usize,
    pub keys: Vec<Vec<u8>>,
}

/// The results.
pub struct Figures {
    pub starts: Times,
    pub idle: Idle,
    pub responses: Responses,
    pub peak_bytes: f64,
}

/// Output and CPU usage without any input.
pub struct Idle {
    pub seconds: u64,
    pub bytes_per_second: f64,
    pub bursts_per_second: f64,
    pub silent_seconds: usize,
    pub cpu_percent: f64,
}

/// Response times to keys.
pub struct Responses {
    pub times: Times,
    /// The number of keys whose response was missing or could not be identified.
    pub missed: usize,
}

/// Times in milliseconds, sorted.
pub struct Times(Vec<f64>);

impl Times {
    fn new(times: impl IntoIterator<Item = Duration>) -> Self {
        let mut times: Vec<f64> =
            times.into_iter().map(|time| time.as_secs_f64() * 1000.0).collect();
        times.sort_by(f64::total_cmp);
        Self(times)
    }

    /// Returns a quantile, or NaN without any times.
    pub fn quantile(&self, part: f64) -> f64 {
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "a part of a length"
        )]
        let rank = (part * number(self.0.len())).ceil() as usize;
        self.0.get(rank.saturating_sub(1)).copied().unwrap_or(f64::NAN)
    }
}

fn number(count: usize) -> f64 {
    u32::try_from(count).map_or(f64::INFINITY, f64::from)
}

/// Measures a program.
pub fn measure(command: &str, plan: &Plan) -> io::Result<Figures> {
    let mut starts = Vec::new();
    for _ in 1..plan.starts {
        starts.push(first_frame(&mut Program::start(command, plan.size)?, plan.size)?);
    }
    let mut program = Program::start(command, plan.size)?;
    starts.push(first_frame(&mut program, plan.size)?);
    program.press(&plan.first_keys)?;
    program.until(Instant::now() + plan.settle)?;
    let idle = measure_idle(&mut program, plan.idle)?;
    let responses = measure_responses(&mut program, plan)?;
    Ok(Figures {
        starts: Times::new(starts),
        idle,
        responses,
        peak_bytes: process::peak_memory(program.pid)?,
    })
}

/// Returns the time from the start to the first visible character.
fn first_frame(program: &mut Program, (columns, rows): Size) -> io::Result<Duration> {
    let mut screen = vt100::Parser::new(rows, columns, 0);
    while let Some(chunk) = program.next(program.started_at + TIMEOUT)? {
        screen.process(&chunk.bytes);
        if screen.screen().contents().contains(|c: char| !c.is_whitespace()) {
            return Ok(chunk.at - program.started_at);
        }
    }
    Err(io::Error::other("it shows nothing within 10 seconds"))
}

fn measure_idle(program: &mut Program, time: Duration) -> io::Result<Idle> {
    let (started_at, cpu_time) = (Instant::now(), process::cpu_time(program.pid)?);
    let chunks = program.until(started_at + time)?;
    let cpu_time = process::cpu_time(program.pid)?.saturating_sub(cpu_time);
    let seconds = time.as_secs_f64();
    let bytes: usize = chunks.iter().map(|chunk| chunk.bytes.len()).sum();
    let busy = chunks.iter().map(|chunk| (chunk.at - started_at).as_secs());
    Ok(Idle {
        seconds: time.as_secs(),
        bytes_per_second: number(bytes) / seconds,
        bursts_per_second: number(bursts(&chunks)) / seconds,
        silent_seconds: (0..time.as_secs())
            .filter(|second| busy.clone().all(|other| other != *second))
            .count(),
        cpu_percent: cpu_time.as_secs_f64() / seconds * 100.0,
    })
}

fn bursts(chunks: &[Chunk]) -> usize {
    let pauses = chunks.windows(2).filter(|pair| pair[1].at - pair[0].at >= PAUSE).count();
    pauses + usize::from(!chunks.is_empty())
}

/// Waits for a moment without output. Returns false if there is none.
fn wait_until_idle(program: &mut Program) -> io::Result<bool> {
    let deadline = Instant::now() + TIMEOUT;
    while program.next(Instant::now() + IDLE)?.is_some() {
        if Instant::now() > deadline {
            return Ok(false);
        }
    }
    Ok(true)
}

fn measure_responses(program: &mut Program, plan: &Plan) -> io::Result<Responses> {
    let (mut times, mut missed) = (Vec::new(), 0);
    for (i, key) in plan.keys.iter().cycle().take(plan.presses).enumerate() {
        if !wait_until_idle(program)? {
            missed = plan.presses - times.len();
            break;
        }
        // Avoids pressing keys in step with periodic work of the program.
        thread::sleep(Duration::from_millis((i * 7 % 23) as u64));
        let at = program.press(key)?;
        match program.next(at + MAX_RESPONSE_TIME)? {
            Some(chunk) => times.push(chunk.at.saturating_duration_since(at)),
            None => missed += 1,
        }
    }
    Ok(Responses { times: Times::new(times), missed })
}
