//! Key bindings. The table in `table` is the source for key handling, the help, the footer, the
//! command palette, the configuration and the documentation, which all take an action's name from
//! `KeyAction::label`. `overrides` applies the key bindings from the configuration.

mod action;
mod key;
mod number;
mod overrides;
mod table;

use std::borrow::Cow;
use std::fmt::Write as _;

pub(crate) use action::{KeyAction, KeyOperation, PageName};
use crossterm::event::KeyEvent;
pub(crate) use key::Key;
pub(crate) use overrides::KeyOverride;

/// The part of the interface in which a key is pressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyContext {
    Page,
    /// The droplets of the overview, which have the keys of every page and some of their own.
    Overview,
    /// A list in front of the page, or a text that is only read.
    List,
    Dialog,
    /// A text field. Keys without an action type text.
    Text,
    /// The dialog for the number of droplets.
    Number,
}

/// Mouse actions, if the mouse is turned on.
pub const MOUSE: [(&str, &str); 8] = [
    ("click a tab", "Show it"),
    ("click a row", "Select it. Click again to open it"),
    ("click a column title", "Sort by this column. Click again to reverse the order"),
    ("click a chart", "Enlarge it, or move the cursor to this time"),
    ("click a key or button", "Press it"),
    ("click outside", "Close the list or the help"),
    ("wheel", "Scroll"),
    ("shift-drag", "Select text. Some terminals use Option or Fn instead of Shift"),
];

/// The heading of the mouse actions in the help and the documentation.
pub(crate) const MOUSE_TITLE: &str = "Mouse (with --mouse)";

/// An action and its keys.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Binding {
    /// The name of the action in the configuration and the command palette.
    pub name: &'static str,
    pub action: KeyAction,
    /// The keys. The footer shows the first one. Without any, the action is only available in the
    /// command palette.
    pub keys: Cow<'static, [Key]>,
    pub contexts: &'static [KeyContext],
    /// The heading in the help.
    pub group: &'static str,
    /// What the help and the documentation add to the label of the action. It may be empty.
    detail: &'static str,
    /// Other words by which the palette finds the action. They are never shown.
    pub synonyms: &'static [&'static str],
    /// Whether the keys are from the configuration.
    pub is_custom: bool,
    /// The key that triggers this action, whatever is configured.
    fixed_key: Option<Key>,
}

impl Binding {
    /// Returns one line for the help, the palette and the documentation.
    pub fn description(&self) -> String {
        let title = self.action.title();
        if self.detail.is_empty() { title } else { format!("{title}: {}", self.detail) }
    }

    /// Returns true for actions that only exist in the demo.
    pub fn is_demo(&self) -> bool {
        self.group == table::DEMO
    }

    fn precedence(&self, context: KeyContext, key: Key) -> Precedence {
        if self.fixed_key == Some(key) {
            return Precedence::Fixed;
        }

        let is_of_page = match context {
            KeyContext::Number => self.contexts == [KeyContext::Page],
            KeyContext::Overview => !self.contexts.contains(&context),
            _ => false,
        };
        match (self.is_custom, is_of_page) {
            (true, false) => Precedence::Custom,
            (false, false) if context == KeyContext::Number && self.is_for_buttons() => {
                Precedence::Button
            }
            (true, true) => Precedence::CustomOfPage,
            (false, false) => Precedence::Default,
            (false, true) => Precedence::DefaultOfPage,
        }
    }

    fn is_for_buttons(&self) -> bool {
        use KeyAction as A;
        matches!(self.action, A::SwitchButton | A::Open | A::Accept | A::Back)
    }
}

/// Decides which of several bindings gets a shared key: the earliest variant wins. The dialog for
/// the droplet count borrows keys from the page, which must not override the keys of its buttons.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Precedence {
    Fixed,
    Custom,
    Button,
    CustomOfPage,
    Default,
    DefaultOfPage,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Keymap {
    bindings: Vec<Binding>,
}

impl Default for Keymap {
    fn default() -> Self {
        Self { bindings: table::BINDINGS.to_vec() }
    }
}

impl Keymap {
    /// Returns one binding for each action, in the order of the help.
    pub(crate) fn listed_bindings(&self) -> &[Binding] {
        // `overrides` may append further bindings, which are not listed.
        &self.bindings[..table::BINDINGS.len()]
    }

    pub(crate) fn is_of_demo(&self, action: KeyAction) -> bool {
        self.bindings.iter().any(|binding| binding.action == action && binding.is_demo())
    }

    pub(crate) fn action_of(
        &self,
        context: KeyContext,
        demo: bool,
        event: &KeyEvent,
    ) -> Option<KeyAction> {
        let pressed = Key::from(event);
        let binding = self.find(context, demo, pressed);
        if context == KeyContext::Number
            && binding.is_none_or(|binding| binding.gives_way_to_number(pressed))
        {
            return number::typing_action(pressed);
        }

        let binding = binding?;
        if let KeyAction::Cluster(_) = binding.action {
            // The first key opens the first cluster, and so on.
            let index = binding.keys.iter().position(|key| *key == pressed)?;
            return Some(KeyAction::Cluster(index));
        }
        Some(binding.action)
    }

    fn find(&self, context: KeyContext, demo: bool, key: Key) -> Option<&Binding> {
        if context == KeyContext::Text && key.is_text() {
            return None;
        }

        let candidates = self
            .bindings
            .iter()
            .filter(|binding| binding.applies_in(context) && binding.keys.contains(&key))
            .filter(|binding| demo || !binding.is_demo());
        candidates.min_by_key(|binding| binding.precedence(context, key))
    }

    /// Returns the first key of an action in this context, as the screen shows it.
    pub(crate) fn first_key(&self, context: KeyContext, action: KeyAction) -> Option<String> {
        if action == KeyAction::AnyDigit {
            return Some("0-9".to_owned());
        }
        let context = match action {
            KeyAction::Mark => KeyContext::Overview,
            _ if action.is_of_some_dialogs() => KeyContext::Number,
            _ => context,
        };
        self.active_keys(context, |binding| binding.action == action).next().map(Key::to_string)
    }

    /// Formats the keys of a binding: `k / up`.
    pub(crate) fn format_keys(&self, binding: &Binding) -> String {
        self.format_active_keys(binding.name, &binding.keys, binding.contexts)
    }

    fn format_active_keys(&self, name: &str, keys: &[Key], contexts: &[KeyContext]) -> String {
        if keys == table::DIGITS {
            return "1-9".to_owned();
        }
        let context = contexts.first().copied().unwrap_or(KeyContext::Page);
        let keys = self.active_keys(context, |other| other.name == name);
        keys.map(Key::to_string).collect::<Vec<_>>().join(" / ")
    }

    /// Returns the keys of some bindings, without those that have another action in this context.
    fn active_keys(
        &self,
        context: KeyContext,
        is_wanted: impl Fn(&Binding) -> bool,
    ) -> impl Iterator<Item = &Key> {
        self.bindings
            .iter()
            .filter(move |binding| binding.applies_in(context) && is_wanted(binding))
            .flat_map(move |binding| {
                binding.keys.iter().filter(move |key| self.triggers(context, **key, binding.action))
            })
    }

    fn triggers(&self, context: KeyContext, key: Key, action: KeyAction) -> bool {
        let includes_demo = true;
        self.find(context, includes_demo, key).is_some_and(|binding| binding.action == action)
    }

    /// Returns the key bindings as a Markdown table.
    pub fn markdown(&self) -> String {
        let mut text = String::new();
        let mut group = "";
        for binding in &self.bindings {
            if binding.group != group {
                group = binding.group;
                let _ = write!(text, "\n### {group}\n\n| key | action | name |\n|---|---|---|\n");
            }
            let keys: Vec<String> = match self.format_keys(binding).as_str() {
                "" => vec![format!("`:{}`", binding.name)],
                keys => keys.split(" / ").map(|key| format!("`{key}`")).collect(),
            };
            let _ = writeln!(
                text,
                "| {} | {} | `{}` |",
                keys.join(" "),
                binding.description(),
                binding.name
            );
        }

        let _ = write!(text, "\n### {MOUSE_TITLE}\n\n| mouse | action |\n|---|---|\n");
        for (input, action) in MOUSE {
            let _ = writeln!(text, "| {input} | {action} |");
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use crossterm::event::{KeyCode, KeyModifiers};

    use super::key::{ch, ctrl};
    use super::*;

    fn press(context: KeyContext, key: Key) -> Option<KeyAction> {
        let modifiers = if key.control { KeyModifiers::CONTROL } else { KeyModifiers::NONE };
        Keymap::default().action_of(context, false, &KeyEvent::new(key.code, modifiers))
    }

    #[test]
    fn default_keys_have_one_action_per_context_and_avoid_those_of_tmux_and_terminals() {
        for (index, binding) in table::BINDINGS.iter().enumerate() {
            for key in binding.keys.iter() {
                let reserved = matches!(key.code, KeyCode::Char('a' | 'b' | 'h' | 'q' | 's'));
                assert!(!(key.control && reserved), "{key} is reserved");
                for other in &table::BINDINGS[index + 1..] {
                    let share_context =
                        other.contexts.iter().any(|context| binding.contexts.contains(context));
                    assert!(
                        !(share_context && other.keys.contains(key)),
                        "{key}: {} and {}",
                        binding.name,
                        other.name
                    );
                }
            }
        }
    }

    #[test]
    fn action_names_are_unique() {
        let names: std::collections::BTreeSet<&str> =
            table::BINDINGS.iter().map(|binding| binding.name).collect();
        assert_eq!(names.len(), table::BINDINGS.len());
    }

    #[test]
    fn the_action_of_a_key_depends_on_the_context() {
        assert_eq!(press(KeyContext::Page, ch('u')), Some(KeyAction::Operate(KeyOperation::Up)));
        assert_eq!(press(KeyContext::Dialog, ch('u')), None);
        assert_eq!(press(KeyContext::Text, ch('u')), None, "it types text there");
        assert_eq!(press(KeyContext::Page, ch('y')), Some(KeyAction::Copy));
        assert_eq!(press(KeyContext::Dialog, ch('y')), Some(KeyAction::Accept));
        assert_eq!(press(KeyContext::Page, ch('3')), Some(KeyAction::Cluster(2)));
        let shifted = KeyEvent::new(KeyCode::Char('G'), KeyModifiers::SHIFT);
        assert_eq!(
            Keymap::default().action_of(KeyContext::Page, false, &shifted),
            Some(KeyAction::Last)
        );
        for context in table::EVERYWHERE {
            assert_eq!(press(*context, ctrl('c')), Some(KeyAction::QuitNow));
            assert_eq!(press(*context, super::key::key(KeyCode::Esc)), Some(KeyAction::Back));
        }
    }

    #[test]
    fn keys_of_the_demo_do_nothing_on_a_real_cloud() {
        let event = KeyEvent::new(KeyCode::Char('!'), KeyModifiers::NONE);
        assert_eq!(
            Keymap::default().action_of(KeyContext::Page, true, &event),
            Some(KeyAction::ToggleOutage)
        );
        assert_eq!(Keymap::default().action_of(KeyContext::Page, false, &event), None);
    }
}
