//! `doctor --report`: writes which assumptions about the API are true in this account.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;

use serde_json::json;

use super::text::{TextTable, plain};
use super::{DoctorArgs, Global, rehearse};
use crate::app::program::console::{Console, Ink, Style, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::session::Session;
use crate::app::program::settle::settle;
use crate::app::program::subject::Unconfigured;
use crate::config::Environment;
use crate::control::doctor::report::{ApiReport, Assumption};
use crate::io::cloud::digitalocean::Client;

/// The first bytes of every report.
const START: &[u8] = b"{\n  \"dropscale_report\"";

/// Runs the command. A rehearsal keeps standard output for its own result.
pub async fn run(
    path: &Path,
    args: &DoctorArgs,
    global: &Global,
    environment: &Environment,
    console: Console,
) -> Result<Exit, Failure> {
    check_path(path)?;
    if !args.rehearse {
        let report = read(
            &Unconfigured::ignoring_clusters(global, environment, console)?.client,
            path,
            console,
        )
        .await?;
        console.show(
            || json!(report),
            || {
                format!(
                    "{}\n{}\n",
                    table(&report, console.style),
                    summary(&report, path, console.style)
                )
            },
        )?;
        return Ok(Exit::Done);
    }
    let session = Session::open(global, environment, console)?;
    // It is written now, so that a wrong path costs no rehearsal.
    let mut report = read(&session.client, path, console).await?;
    let exit = Box::pin(rehearse::run(args.yes, Some(&mut report), &session, console)).await;
    settle(&session.cloud, session.spec(), console).await;
    write(&report, path)?;
    console.note(&summary(&report, path, console.style));
    exit
}

async fn read(client: &Client, path: &Path, console: Console) -> Result<ApiReport, Failure> {
    console.progress("Reading the account");
    let report = Box::pin(ApiReport::read(client)).await?;
    write(&report, path).map(|()| report)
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
    let mut start = [0; START.len()];
    if has_content
        && !File::open(path)
            .and_then(|mut file| file.read_exact(&mut start))
            .is_ok_and(|()| start == START)
    {
        return Err(Failure::new(
            Exit::Usage,
            format!("{} exists and is not a report. Choose another file", path.display()),
        ));
    }
    Ok(())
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
        table.row(vec![((*result).to_owned(), Some(ink)), plain(*id), plain(*text)]);
    }
    table.render(style)
}

fn summary(report: &ApiReport, path: &Path, style: Style) -> String {
    let count = |result| {
        format!("{result}: {}", report.assumptions.iter().filter(|it| it.result == result).count())
    };
    let counts = [Assumption::HOLDS, Assumption::FAILS, Assumption::NOT_SEEN].map(count).join(", ");
    let scopes = match report.missing_scopes.iter().copied().collect::<Vec<_>>().join(" ") {
        scopes if scopes.is_empty() => scopes,
        scopes => format!("The report is more complete with a token that also has: {scopes}\n"),
    };
    let path = safe(&path.to_string_lossy(), style);
    format!(
        "{scopes}Wrote {path} ({counts}).\nIt has no names, addresses, IDs or tags, and was not \
         uploaded."
    )
}
