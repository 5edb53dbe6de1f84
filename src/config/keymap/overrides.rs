//! Key bindings from the configuration. They take precedence over the default ones. Ctrl-C and Esc
//! keep their meaning, whatever is configured.

use std::borrow::Cow;
use std::fmt;

use super::{Binding, Key, KeyAction, KeyContext, KeyOperation, Keymap, table};

/// The actions that have needed a confirmation in every version. Newer actions lose a default key
/// if the user has bound that key to "confirm", so that old configurations keep working.
const FIRST_CONFIRMED: [KeyAction; 3] = [
    KeyAction::Operate(KeyOperation::Up),
    KeyAction::Operate(KeyOperation::Down),
    KeyAction::ToggleAuto,
];

#[derive(Debug, Clone, PartialEq)]
pub struct KeyOverride {
    pub name: &'static str,
    /// The action's new keys. Without any, it is only available in the command palette.
    pub keys: Vec<Key>,
}

/// A key that cannot be bound to an action.
#[derive(Debug, Clone, PartialEq)]
pub struct KeyConflict {
    pub name: &'static str,
    key: Key,
    reason: ConflictReason,
}

#[derive(Debug, Clone, PartialEq)]
enum ConflictReason {
    BoundTo(&'static str),
    AlwaysBoundTo(&'static str),
    TypesText,
    /// Holding down the key would open the confirmation of this action and confirm it immediately.
    OpensConfirmationOf(&'static str),
}

impl fmt::Display for KeyConflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = self.key.to_string();
        match &self.reason {
            ConflictReason::BoundTo(other) => {
                write!(f, "{key:?} is already bound to {other}. Choose another key")
            }
            ConflictReason::AlwaysBoundTo(other) => {
                write!(f, "{key:?} is always bound to {other}. Choose another key")
            }
            ConflictReason::TypesText => {
                write!(
                    f,
                    "{key:?} types text here. Choose a key with ctrl or alt, or a function key"
                )
            }
            ConflictReason::OpensConfirmationOf(other) => write!(
                f,
                "{key:?} is bound to {other}. Holding it down would confirm the action \
                 immediately. Choose another key"
            ),
        }
    }
}

impl Binding {
    fn shares_context(&self, other: &Self) -> bool {
        self.contexts.iter().any(|context| other.contexts.contains(context))
    }
}

impl Keymap {
    /// Returns the key bindings with these changes, and the keys that could not be bound.
    pub(crate) fn with_overrides(&self, overrides: &[KeyOverride]) -> (Self, Vec<KeyConflict>) {
        let mut bindings = self.bindings.clone();
        apply_overrides(&mut bindings, overrides);
        restore_fixed_keys(&mut bindings);
        free_confirmation_keys(&mut bindings);
        free_auto_keys(&mut bindings);
        let conflicts = remove_conflicts(&mut bindings);

        let mut keymap = Self { bindings };
        keymap.keep_buttons_reachable();
        (keymap, conflicts)
    }

    /// Reserves Tab and Enter in dialogs if no key would press one of their buttons.
    fn keep_buttons_reachable(&mut self) {
        if self.reaches_buttons(KeyContext::Dialog) && self.reaches_buttons(KeyContext::Number) {
            return;
        }
        for binding in table::BINDINGS {
            if matches!(binding.action, KeyAction::SwitchButton | KeyAction::Open) {
                self.bindings.push(Binding {
                    keys: Cow::Borrowed(&binding.keys[..1]),
                    contexts: &[KeyContext::Dialog],
                    fixed_key: binding.keys.first().copied(),
                    ..binding.clone()
                });
            }
        }
    }

    fn reaches_buttons(&self, context: KeyContext) -> bool {
        let has_key = |action| self.first_key(context, action).is_some();
        let can_select = has_key(KeyAction::SwitchButton) && has_key(KeyAction::Open);
        let lacks_pause = context == KeyContext::Dialog && !has_key(KeyAction::PauseAuto);
        can_select || (has_key(KeyAction::Accept) && !lacks_pause)
    }
}

fn apply_overrides(bindings: &mut [Binding], overrides: &[KeyOverride]) {
    for KeyOverride { name, keys } in overrides {
        if let Some(binding) = bindings.iter_mut().find(|binding| binding.name == *name) {
            binding.keys = Cow::Owned(keys.clone());
            binding.is_custom = true;
        }
    }
}

fn restore_fixed_keys(bindings: &mut [Binding]) {
    for binding in bindings {
        if let Some(key) = binding.fixed_key
            && !binding.keys.contains(&key)
        {
            binding.keys.to_mut().push(key);
        }
    }
}

/// Takes the user's confirmation keys away from the default bindings of actions that are newer than
/// [`FIRST_CONFIRMED`].
fn free_confirmation_keys(bindings: &mut [Binding]) {
    let confirmation_keys: Vec<Key> = bindings
        .iter()
        .filter(|binding| binding.is_custom && binding.action == KeyAction::Accept)
        .flat_map(|binding| binding.keys.to_vec())
        .collect();

    for binding in bindings {
        let is_newer_action =
            binding.action.needs_confirmation() && !FIRST_CONFIRMED.contains(&binding.action);
        if is_newer_action && !binding.is_custom {
            binding.keys.to_mut().retain(|key| !confirmation_keys.contains(key));
        }
    }
}

/// Removes the keys that open the autoscaling dialog from the default binding for its pause button.
/// Otherwise, holding such a key down would pause the cluster.
fn free_auto_keys(bindings: &mut [Binding]) {
    let opening_keys: Vec<Key> = bindings
        .iter()
        .filter(|binding| binding.action == KeyAction::ToggleAuto)
        .flat_map(|binding| binding.keys.to_vec())
        .collect();

    for binding in bindings {
        if binding.action == KeyAction::PauseAuto && !binding.is_custom {
            binding.keys.to_mut().retain(|key| !opening_keys.contains(key));
        }
    }
}

fn remove_conflicts(bindings: &mut [Binding]) -> Vec<KeyConflict> {
    let mut conflicts = Vec::new();
    // Iterate backwards, so that the first of two custom bindings keeps the key.
    for index in (0..bindings.len()).rev() {
        let name = bindings[index].name;
        for key in bindings[index].keys.to_vec() {
            if let Some(reason) = conflict(bindings, index, key) {
                bindings[index].keys.to_mut().retain(|other| *other != key);
                conflicts.push(KeyConflict { name, key, reason });
            }
        }
    }
    conflicts
}

/// Returns why the binding with this index cannot have this key.
fn conflict(bindings: &[Binding], index: usize, key: Key) -> Option<ConflictReason> {
    let binding = &bindings[index];
    let others_with_key =
        bindings.iter().filter(|other| other.action != binding.action && other.keys.contains(&key));

    if binding.action == KeyAction::Accept
        && let Some(other) = others_with_key.clone().find(|other| other.action.needs_confirmation())
    {
        return Some(ConflictReason::OpensConfirmationOf(other.name));
    }
    if binding.action == KeyAction::PauseAuto
        && let Some(other) =
            others_with_key.clone().find(|other| other.action == KeyAction::ToggleAuto)
    {
        return Some(ConflictReason::OpensConfirmationOf(other.name));
    }
    if !binding.is_custom || binding.fixed_key == Some(key) {
        return None;
    }
    if key.is_text() && binding.contexts == [KeyContext::Text] {
        return Some(ConflictReason::TypesText);
    }

    let mut rivals = others_with_key.filter(|other| other.shares_context(binding));
    if let Some(other) = rivals.clone().find(|other| other.fixed_key == Some(key)) {
        return Some(ConflictReason::AlwaysBoundTo(other.name));
    }
    rivals.find(|other| other.is_custom).map(|other| ConflictReason::BoundTo(other.name))
}

#[cfg(test)]
mod tests {
    use crossterm::event::{KeyEvent, KeyModifiers};
    use proptest::prelude::*;

    use super::*;
    use crate::config::keymap::PageName;

    fn new_keys(name: &str, keys: &[&str]) -> KeyOverride {
        let keymap = Keymap::default();
        let name = keymap.bindings.iter().find(|binding| binding.name == name).unwrap().name;
        KeyOverride { name, keys: keys.iter().map(|key| key.parse().unwrap()).collect() }
    }

    /// Returns the keymap if there are no conflicts.
    fn keymap(overrides: &[KeyOverride]) -> Keymap {
        let (keymap, conflicts) = Keymap::default().with_overrides(overrides);
        assert_eq!(conflicts, []);
        keymap
    }

    fn conflicts(overrides: &[KeyOverride]) -> Vec<String> {
        let (_, conflicts) = Keymap::default().with_overrides(overrides);
        conflicts.iter().map(|conflict| format!("{}: {conflict}", conflict.name)).collect()
    }

    fn press(keymap: &Keymap, context: KeyContext, demo: bool, text: &str) -> Option<KeyAction> {
        let key: Key = text.parse().unwrap();
        let mut modifiers = KeyModifiers::NONE;
        modifiers.set(KeyModifiers::CONTROL, key.control);
        modifiers.set(KeyModifiers::ALT, key.alt);
        keymap.action_of(context, demo, &KeyEvent::new(key.code, modifiers))
    }

    #[test]
    fn later_default_keys_give_way_to_the_key_that_confirms() {
        for key in ["t", "v", "V", "D", "A", "P", "C"] {
            let keymap = keymap(&[new_keys("yes", &[key])]);
            assert_eq!(press(&keymap, KeyContext::Dialog, true, key), Some(KeyAction::Accept));
            let on_page = press(&keymap, KeyContext::Page, true, key);
            assert!(
                on_page.is_none_or(|action| !action.needs_confirmation()),
                "{key}: {on_page:?}"
            );
        }
        assert_eq!(conflicts(&[new_keys("yes", &["u"])]).len(), 1);
    }

    #[test]
    fn the_keys_of_newer_pages_give_way_to_configured_ones() {
        for key in ["T", "E", "O", "B", "p", "X", "0", "i", "<", ">", "C"] {
            let keymap = keymap(&[new_keys("refresh", &[key])]);
            assert_eq!(press(&keymap, KeyContext::Page, true, key), Some(KeyAction::Refresh));
        }
    }

    #[test]
    fn an_override_replaces_the_default_keys() {
        let keymap_with = keymap;
        let keymap =
            keymap_with(&[new_keys("scale_up", &["ctrl-u", "f2"]), new_keys("refresh", &["u"])]);
        assert_eq!(
            press(&keymap, KeyContext::Page, false, "ctrl-u"),
            Some(KeyAction::Operate(KeyOperation::Up))
        );
        assert_eq!(
            press(&keymap, KeyContext::Page, false, "f2"),
            Some(KeyAction::Operate(KeyOperation::Up))
        );
        assert_eq!(press(&keymap, KeyContext::Page, false, "u"), Some(KeyAction::Refresh));
        assert_eq!(press(&keymap, KeyContext::Page, false, "r"), None);
        let keymap = keymap_with(&[new_keys("cluster", &["f1", "f2"])]);
        assert_eq!(press(&keymap, KeyContext::Page, false, "f2"), Some(KeyAction::Cluster(1)));
        let keymap = keymap_with(&[new_keys("quit", &[])]);
        assert_eq!(press(&keymap, KeyContext::Page, false, "q"), None);
    }

    #[test]
    fn a_custom_key_wins_over_a_default_one() {
        let keymap = keymap(&[new_keys("refresh", &["c", "k", "!"])]);
        for key in ["c", "k", "!"] {
            assert_eq!(press(&keymap, KeyContext::Page, true, key), Some(KeyAction::Refresh));
        }
        assert_eq!(
            press(&keymap, KeyContext::List, true, "k"),
            Some(KeyAction::Up),
            "only there it has no other action"
        );
        let keys = |name: &str| {
            keymap.format_keys(keymap.bindings.iter().find(|binding| binding.name == name).unwrap())
        };
        assert_eq!([keys("refresh"), keys("chart"), keys("move_up")], ["c / k / !", "", "up"]);
    }

    #[test]
    fn all_conflicts_are_reported_and_the_first_action_keeps_the_key() {
        let overrides =
            [new_keys("refresh", &["F"]), new_keys("pause", &["F", "d"]), new_keys("sort", &["d"])];
        let conflicts = conflicts(&overrides);
        assert_eq!(conflicts.len(), 2, "{conflicts:?}");
        for expected in
            ["refresh: \"F\" is already bound to pause", "pause: \"d\" is already bound to sort"]
        {
            assert!(conflicts.iter().any(|conflict| conflict.contains(expected)), "{conflicts:?}");
        }
        let (keymap, _) = Keymap::default().with_overrides(&overrides);
        assert_eq!(press(&keymap, KeyContext::Page, false, "F"), Some(KeyAction::Pause));
        assert_eq!(press(&keymap, KeyContext::Page, false, "d"), Some(KeyAction::Sort));
    }

    #[test]
    fn a_key_can_have_different_actions_in_different_contexts() {
        let keymap = keymap(&[new_keys("yes", &["o"])]);
        assert_eq!(press(&keymap, KeyContext::Dialog, false, "o"), Some(KeyAction::Accept));
        assert_eq!(
            press(&keymap, KeyContext::Page, false, "o"),
            Some(KeyAction::Page(PageName::Clusters))
        );
    }

    #[test]
    fn ctrl_c_and_esc_always_work() {
        let conflicts =
            conflicts(&[new_keys("refresh", &["ctrl-c"]), new_keys("yes", &["esc"])]).join("\n");
        assert!(conflicts.contains("\"ctrl-c\" is always bound to quit_now"), "{conflicts:?}");
        assert!(conflicts.contains("\"esc\" is always bound to back"), "{conflicts:?}");
        let keymap = keymap(&[new_keys("quit_now", &["ctrl-x"]), new_keys("back", &["f9"])]);
        for key in ["ctrl-x", "ctrl-c"] {
            assert_eq!(press(&keymap, KeyContext::Text, false, key), Some(KeyAction::QuitNow));
        }
        assert_eq!(press(&keymap, KeyContext::Dialog, false, "esc"), Some(KeyAction::Back));
    }

    #[test]
    fn characters_type_text_in_a_text_field() {
        let keymap = keymap(&[new_keys("open", &["l"])]);
        assert_eq!(press(&keymap, KeyContext::Page, false, "l"), Some(KeyAction::Open));
        assert_eq!(press(&keymap, KeyContext::Text, false, "l"), None);
        let conflicts = conflicts(&[new_keys("next_match", &["backspace"])]);
        assert!(conflicts[0].contains("types text here"), "{conflicts:?}");
    }

    #[test]
    fn one_key_cannot_open_and_confirm_a_dialog() {
        for overrides in [new_keys("yes", &["u"]), new_keys("scale_up", &["y"])] {
            let conflicts = conflicts(&[overrides]);
            assert!(conflicts[0].starts_with("yes: "), "{conflicts:?}");
            assert!(conflicts[0].contains("would confirm the action immediately"), "{conflicts:?}");
        }
    }

    #[test]
    fn keys_of_the_page_give_way_to_those_of_the_buttons() {
        let default = Keymap::default();
        for name in ["scale_up", "scale_down", "limits"] {
            for key in ["right", "left", "tab", "enter", "n"] {
                let keymap = keymap(&[new_keys(name, &[key])]);
                for context in [KeyContext::Dialog, KeyContext::Number] {
                    let usual = press(&default, context, false, key);
                    assert_eq!(press(&keymap, context, false, key), usual, "{name} = {key}");
                }
            }
        }

        let more = Some(KeyAction::Operate(KeyOperation::Up));
        for key in ["up", "+", "w"] {
            let keymap = keymap(&[new_keys("scale_up", &[key])]);
            assert_eq!(press(&keymap, KeyContext::Number, false, key), more, "{key}");
        }
    }

    #[test]
    fn tab_and_enter_are_only_reserved_if_no_other_key_reaches_a_button() {
        let no_selection = [new_keys("other_button", &[]), new_keys("move_down", &["tab"])];
        let with_yes = keymap(&no_selection);
        assert_eq!(press(&with_yes, KeyContext::Dialog, false, "tab"), Some(KeyAction::Down));

        let without_yes = keymap(&[&no_selection[..], &[new_keys("yes", &[])]].concat());
        for context in [KeyContext::Dialog, KeyContext::Number] {
            assert_eq!(press(&without_yes, context, false, "tab"), Some(KeyAction::SwitchButton));
            assert_eq!(press(&without_yes, context, false, "enter"), Some(KeyAction::Open));
        }
        assert_eq!(press(&without_yes, KeyContext::Page, false, "tab"), Some(KeyAction::Down));
    }

    proptest! {
        #[test]
        fn buttons_can_be_reached_whatever_is_bound(
            overrides in proptest::collection::btree_map(
                "scale_up|limits|keep|move_up|move_down|yes|pause_auto|other_button|open|close",
                proptest::collection::vec("tab|left|right|enter|y|p", 0..3),
                0..10,
            ),
        ) {
            let overrides: Vec<KeyOverride> = overrides
                .iter()
                .map(|(name, keys)| {
                    let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
                    new_keys(name, &keys)
                })
                .collect();
            let (keymap, _) = Keymap::default().with_overrides(&overrides);
            prop_assert!(keymap.reaches_buttons(KeyContext::Dialog));
            prop_assert!(keymap.reaches_buttons(KeyContext::Number));
        }

        #[test]
        fn custom_keys_do_what_they_are_bound_to_or_are_reported(
            overrides in proptest::collection::btree_map(
                0..40_usize,
                proptest::collection::vec("[a-zA-Z0-9/?]|ctrl-[a-g]|esc|enter|tab|f[1-9]", 0..3),
                0..6,
            ),
        ) {
            let default = Keymap::default();
            let overrides: Vec<KeyOverride> = overrides
                .into_iter()
                .filter_map(|(at, keys)| {
                    let keys = keys.iter().map(|key| key.parse()).collect::<Result<_, _>>().ok()?;
                    Some(KeyOverride { name: default.bindings.get(at)?.name, keys })
                })
                .collect();
            let (keymap, conflicts) = default.with_overrides(&overrides);
            for KeyOverride { name, keys } in &overrides {
                let binding = keymap.bindings.iter().find(|binding| binding.name == *name).unwrap();
                for key in keys {
                    let is_reported = conflicts
                        .iter()
                        .any(|conflict| conflict.name == *name && conflict.key == *key);
                    let is_active = |context: &KeyContext| {
                        let found = keymap.find(*context, true, *key);
                        found.is_some_and(|found| found.action == binding.action)
                            || *context == KeyContext::Text && key.is_text()
                    };
                    let works = binding.contexts.iter().all(is_active);
                    prop_assert!(is_reported || works, "{name} {key}");
                }
            }
            let on_ctrl_c = press(&keymap, KeyContext::Page, false, "ctrl-c");
            prop_assert_eq!(on_ctrl_c, Some(KeyAction::QuitNow));
            let on_esc = press(&keymap, KeyContext::Dialog, false, "esc");
            prop_assert_eq!(on_esc, Some(KeyAction::Back));
        }
    }
}
