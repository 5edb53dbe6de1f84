//! `doctor --report`: writes which assumptions about the API are true in this account.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;

use serde_json::json;

use super::rehearse;
use crate::app::commands::text::{TextTable, colored, plain};
use crate::app::commands::{DoctorArgs, Global};
use crate::app::program::console::{Console, Style, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::refusals::{Purpose, RefusalReport, way_on};
use crate::app::program::session::Session;
use crate::app::program::settle::settle;
use crate::app::program::subject::Unconfigured;
use crate::config::Environment;
use crate::control::doctor::report::{ApiReport, Assumption};
use crate::io::cloud::digitalocean::Client;
use crate::util::ink::Ink;

/// The first bytes of every report.
const START: &[u8] = b"{\n  \"dropscale_report\"";

/// Writes the report, and prints it too unless a rehearsal needs standard output for its result.
pub async fn run(
    path: &Path,
    args: &DoctorArgs,
    global: &Global,
    environment: &Environment,
    console: Console,
) -> Result<Exit, Failure> {
    check_path(path)?;
    if !args.rehearse {
        let account = Unconfigured::ignoring_clusters(global, environment, console)?;
        let report = read_and_save(&account.client, path, console).await?;
        let table = table(&report, console.style);
        let summary = summary(&report, path, console.style);
        console.show(|| json!(report), || format!("{table}\n{summary}\n"))?;
        return Ok(Exit::Done);
    }

    let session = Session::open(global, environment, console)?;
    // The report is written now, so that a wrong path costs no rehearsal.
    let mut report = read_and_save(&session.client, path, console).await?;
    let exit = Box::pin(rehearse::run(args, Some(&mut report), &session, console)).await;
    settle(&session.cloud, session.spec(), console).await;
    write(&report, path)?;
    console.note(&summary(&report, path, console.style));

    let log = session.client.write_log();
    match RefusalReport::new(&log, |refused| way_on(refused, session.spec(), &Purpose::Other)) {
        Some(refusals) => Ok(refusals.conclude(exit, &session.command_flags, console)),
        None => exit,
    }
}

async fn read_and_save(
    client: &Client,
    path: &Path,
    console: Console,
) -> Result<ApiReport, Failure> {
    console.progress("Reading the account");
    let report = Box::pin(ApiReport::read(client)).await?;
    write(&report, path)?;
    Ok(report)
}

/// Refuses to overwrite anything but an earlier report, such as the configuration or the token.
fn check_path(path: &Path) -> Result<(), Failure> {
    if path == Path::new("-") {
        return Err(Failure::new(
            Exit::Usage,
            "--report needs a file. With `-o json`, the report is also printed",
        ));
    }

    let has_content = fs::metadata(path).is_ok_and(|file| file.is_file() && file.len() > 0);
    if has_content && !is_report(path) {
        return Err(Failure::new(
            Exit::Usage,
            format!("{} exists and is not a report. Choose another file", path.display()),
        ));
    }
    Ok(())
}

fn is_report(path: &Path) -> bool {
    let Ok(mut file) = File::open(path) else { return false };
    let mut start = [0; START.len()];
    file.read_exact(&mut start).is_ok() && start == START
}

fn write(report: &ApiReport, path: &Path) -> Result<(), Failure> {
    fs::write(path, format!("{:#}\n", json!(report))).map_err(|error| {
        Failure::new(Exit::Failed, format!("cannot write {}: {error}", path.display()))
    })
}

fn table(report: &ApiReport, style: Style) -> String {
    let mut table = TextTable::new(&["RESULT", "ID", "ASSUMPTION"]).fitted("ASSUMPTION", &[]);
    for Assumption { id, result, text, .. } in &report.assumptions {
        let ink = match *result {
            Assumption::HOLDS => Ink::Good,
            Assumption::FAILS => Ink::Bad,
            _ => Ink::Faint,
        };
        table.row(vec![colored(*result, ink), plain(*id), plain(*text)]);
    }
    table.render(style)
}

fn summary(report: &ApiReport, path: &Path, style: Style) -> String {
    let counts = [Assumption::HOLDS, Assumption::FAILS, Assumption::NOT_SEEN].map(|result| {
        let matching = report.assumptions.iter().filter(|assumption| assumption.result == result);
        format!("{result}: {}", matching.count())
    });
    let counts = counts.join(", ");

    let missing: Vec<&str> = report.missing_scopes.iter().copied().collect();
    let advice = if missing.is_empty() {
        String::new()
    } else {
        format!("The report is more complete with a token that also has: {}\n", missing.join(" "))
    };

    let path = safe(&path.to_string_lossy(), style);
    format!(
        "{advice}Wrote {path} ({counts}).\nIt has no names, addresses, IDs or tags, and was not \
         uploaded."
    )
}
