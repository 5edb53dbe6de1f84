//! The receivers of a service's notifications: commands that append each event to one file.

use std::collections::BTreeMap;
use std::path::Path;

use toml::{Table, Value};

use crate::{Result, text};

const FILE: &str = "notifications";

const SCRIPT: &str = r#"echo "receiver $1 got $DROPSCALE_EVENT${DROPSCALE_RESOLVED:+ from $DROPSCALE_RESOLVED}" >> "$0""#;

/// Returns the setting `notify` for receivers that ask for these events.
pub fn configure(filters: &[Vec<String>], home: &Path) -> Value {
    let path = home.join(FILE).display().to_string();
    let mut tables = Vec::new();
    for (index, events) in filters.iter().enumerate() {
        let number = (index + 1).to_string();
        let mut table = Table::new();
        table.insert("command".to_owned(), vec!["/bin/sh", "-c", SCRIPT, &path, &number].into());
        if !events.is_empty() {
            table.insert("events".to_owned(), events.clone().into());
        }
        tables.push(table);
    }
    tables.into()
}

/// Returns how often each receiver has got each event.
pub fn describe(home: &Path) -> Result<Vec<String>> {
    let path = home.join(FILE);
    if !path.exists() {
        return Ok(Vec::new());
    }

    let received = text::read(&path)?;
    let mut counts = BTreeMap::<&str, usize>::new();
    for line in received.lines() {
        *counts.entry(line).or_default() += 1;
    }
    Ok(counts.iter().map(|(line, count)| format!("{line}: {count}")).collect())
}
