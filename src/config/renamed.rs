//! Names that earlier versions used, so that configurations written for them keep working. Theme
//! files are read by `tui::theme`, which has their old names as aliases.

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::structure::child_path;
use crate::config::keymap::KeyContext;

/// Where a name is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NameScope {
    /// In this table of the configuration file.
    Table(&'static str),
    /// As the value of this setting.
    Value(&'static str),
    /// In the table `[keys]`, for an action that has been merged into another one. Its keys only
    /// apply in these contexts.
    Keys(&'static [KeyContext]),
}

use NameScope::{Keys, Table, Value};

const PAGE: NameScope = Keys(&[KeyContext::Page]);
const LIST: NameScope = Keys(&[KeyContext::List]);
const DIALOG: NameScope = Keys(&[KeyContext::Dialog]);
const TEXT: NameScope = Keys(&[KeyContext::Text]);

/// The scope, old name and current name of each renaming. An empty name marks a dropped setting.
const RENAMED: &[(NameScope, &str, &str)] = &[
    (Table(""), "cluster", "clusters"),
    (Table("clusters.NAME.timing"), "claim_settle", "lock_settle"),
    (Value("columns"), "state", "status"),
    (Value("columns"), "balancer", "status"),
    (Value("columns"), "note", "status"),
    (Value("colors"), "8", "16"),
    (Value("colors"), "true", "256"),
    (Value("theme"), "terminal", "default"),
    (Value("theme"), "mono", "high-contrast"),
    (Table("keys"), "overview", "clusters"),
    (Table("keys"), "quit_at_once", "quit_now"),
    (Table("keys"), "repaint", "redraw"),
    (Table("keys"), "close_columns", ""),
    (Table("keys"), "complete", ""),
    (PAGE, "detail", "open"),
    (PAGE, "reverse", "sort"),
    (PAGE, "earlier", "move_left"),
    (PAGE, "later", "move_right"),
    (PAGE, "previous_metric", "move_up"),
    (PAGE, "next_metric", "move_down"),
    (PAGE, "tenth_earlier", "page_up"),
    (PAGE, "tenth_later", "page_down"),
    (PAGE, "oldest", "first"),
    (PAGE, "now", "last"),
    (DIALOG, "press", "open"),
    (DIALOG, "no", "close"),
    (LIST, "close_help", "close"),
    (LIST, "pick", "open"),
    (LIST, "choice_before", "move_up"),
    (LIST, "choice_after", "move_down"),
    (LIST, "leave_choice", "close"),
    (LIST, "toggle_column", "open"),
    (LIST, "column_before", "move_up"),
    (LIST, "column_after", "move_down"),
    (TEXT, "keep_filter", "open"),
    (TEXT, "drop_filter", "back"),
    (TEXT, "run", "open"),
    (TEXT, "command_before", "previous_match"),
    (TEXT, "command_after", "next_match"),
    (TEXT, "leave_palette", "back"),
];

/// Returns the current name of a value, such as a theme.
pub fn current_value<'a>(setting: &str, value: &'a str) -> &'a str {
    let renamed = RENAMED
        .iter()
        .find(|(place, old, _)| matches!(place, Value(name) if *name == setting) && *old == value);
    renamed.map_or(value, |(_, _, new)| new)
}

/// An action that is now part of another one.
pub struct MergedAction {
    pub old_name: &'static str,
    pub name: &'static str,
    /// The contexts in which the keys of the old action apply.
    pub contexts: &'static [KeyContext],
}

pub fn merged_actions() -> impl Iterator<Item = MergedAction> {
    RENAMED.iter().filter_map(|(place, old_name, name)| match place {
        Keys(contexts) => Some(MergedAction { old_name, name, contexts }),
        _ => None,
    })
}

/// Renames outdated settings in a table and its subtables. `path` is the table's name in the
/// documentation.
pub fn rename_settings(path: &str, table: &mut DeTable<'_>) {
    for &(scope, old_name, new_name) in RENAMED {
        let is_in_this_table = matches!(scope, Table(table_path) if table_path == path);
        // With both names, the old one is reported as unknown.
        if !is_in_this_table || table.contains_key(new_name) {
            continue;
        }

        let Some((key, value)) = table.remove_entry(old_name) else { continue };
        let is_obsolete = new_name.is_empty();
        if !is_obsolete {
            table.insert(Spanned::new(key.span(), new_name.into()), value);
        }
    }

    for (key, value) in table.iter_mut() {
        if let DeValue::Table(child) = value.get_mut() {
            rename_settings(&child_path(path, key.get_ref()), child);
        }
    }
}
