//! The lists that users choose from.

use super::{List, ListEntry};
use crate::config::column::Column;
use crate::model::findings::Level;
use crate::tui::export::{Records, Report};
use crate::tui::view::{Context, Effect, Task};
use crate::util::amount::plural;
use crate::util::text::capitalize;

/// The most bytes that are copied. Terminals ignore or cut off much longer texts.
const MAX_COPIED_BYTES: usize = 8 * 1024;

const SAVE_TITLE: &str = "Save in the current folder as";

pub fn sortable() -> impl Iterator<Item = Column> {
    std::iter::once(Column::Name).chain(Column::all())
}

/// Returns the columns to sort by. The current one reverses the order.
pub fn choose_sorting(context: &Context) -> List {
    let current = context.settings.sort;
    let entry = |column: Column| {
        let detail = if current == Some(column) { "reverse" } else { "" };
        ListEntry::new(capitalize(column.describe()), detail, move || vec![Effect::Sort(column)])
    };
    let selected = sortable().position(|column| Some(column) == current).unwrap_or(0);
    List::new("Sort by", sortable().map(entry).collect()).select(selected)
}

/// Returns the columns of the droplet table, which can be shown or hidden.
pub fn choose_columns() -> List {
    let entry = |column: Column| {
        let toggle = move || vec![Effect::ToggleColumn(column)];
        let is_visible =
            move |context: &Context| context.settings.visible_columns().contains(&column);
        ListEntry {
            is_on: Some(Box::new(is_visible)),
            ..ListEntry::new(capitalize(column.describe()), "", toggle)
        }
    };
    List::new("Columns", Column::all().into_iter().map(entry).collect())
}

/// Copies the only text, or lets the user choose one.
pub fn choose_copy(texts: Vec<(&'static str, String)>) -> Vec<Effect> {
    match &texts[..] {
        [] => vec![Effect::info("There is nothing to copy here")],
        [(_, text)] => copy(text),
        _ => {
            let entry = |(label, text): (&'static str, String)| {
                ListEntry::new(label, text.clone(), move || copy(&text))
            };
            vec![Effect::overlay(List::new("Copy", texts.into_iter().map(entry).collect()))]
        }
    }
}

fn copy(text: &str) -> Vec<Effect> {
    if text.len() > MAX_COPIED_BYTES {
        return vec![Effect::Toast(
            Level::Warning,
            "This is too long for the terminal's clipboard".to_owned(),
        )];
    }
    let copied = match text.lines().count() {
        0 | 1 => text.to_owned(),
        count => plural(count, "line"),
    };
    let message = format!("Copied {copied}, if your terminal allows it");
    vec![Effect::Toast(Level::Done, message), Task::Copy(text.to_owned()).into()]
}

/// Lets the user choose a format for the content of a page.
pub fn choose_export(
    context: &Context,
    name: &str,
    records: Records,
    report: Option<Report>,
) -> List {
    let stem = file_stem(name, context);
    let csv_records = records.clone();
    let mut entries = vec![
        save_entry("CSV", format!("{stem}.csv"), move || csv_records.csv()),
        save_entry("JSON", format!("{stem}.json"), move || records.json()),
    ];
    if let Some(Report { text, is_of_incident }) = report {
        let place = if is_of_incident { 0 } else { entries.len() };
        entries.insert(place, save_entry("Report", format!("{stem}.md"), move || text.clone()));
    }
    List::new(SAVE_TITLE, entries)
}

/// Like [`choose_export`], for a page that only has a text.
pub fn choose_text_export(context: &Context, name: &str, text: String) -> List {
    let file = format!("{}.txt", file_stem(name, context));
    List::new(SAVE_TITLE, vec![save_entry("Text", file, move || text.clone())])
}

fn file_stem(name: &str, context: &Context) -> String {
    let make_safe = |c: char| if c.is_ascii_alphanumeric() || "-_".contains(c) { c } else { '-' };
    let name: String =
        format!("{}-{name}", context.cluster.spec.name).chars().map(make_safe).collect();
    format!("dropscale-{name}-{}", context.now.strftime("%Y%m%dT%H%M%SZ"))
}

fn save_entry(label: &str, name: String, content: impl Fn() -> String + 'static) -> ListEntry {
    ListEntry::new(label, name.clone(), move || {
        vec![Task::Save { name: name.clone(), text: content() }.into()]
    })
}
