//! What the table says about a kind of tag, and its form in the manual.

use std::fmt::Write;

use super::table::SECTIONS;
use super::tag::TagValue;

/// A row of the table.
#[derive(Debug)]
pub(crate) struct TagKind {
    /// The text that such tags start with. Without fields and scope, this is the whole tag.
    pub start: &'static str,
    pub scope: TagScope,
    /// What follows the start and the prefix, for the manual.
    pub fields: &'static str,
    /// Parses the fields, which follow the start and the prefix.
    pub read: fn(&str) -> Option<TagValue<'_>>,
    pub target: TagTarget,
    pub meaning: &'static str,
    pub end: &'static str,
    /// Who may remove it, besides the operation or command that ends it.
    pub removers: &'static [Remover],
    pub signs: &'static [Sign],
}

/// How a tag names its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TagScope {
    /// The tag does not name its cluster. Only the droplet that has it does.
    Droplet,
    /// Its only field is the cluster's tag.
    ClusterTag,
    /// Its fields are the cluster's tag and the clone prefix.
    Clones,
    /// The clone prefix and `:` precede its fields.
    Prefix,
    /// Like `Prefix`, with `_release` after the clone prefix. No clone prefix contains `_`.
    ReleasePrefix,
    /// The clone prefix and `-` precede its only field.
    CooldownPrefix,
}

/// The droplets that get a tag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TagTarget {
    Base,
    Clone,
    BaseOrClone,
    Any,
    None,
}

/// Who may remove a tag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Remover {
    Person,
    /// `adopt`. Otherwise dropscale would finish the tag's operation, and might delete the droplet.
    Adopt,
    /// Any machine, without the lock, once no droplet has the tag and no operation can still be
    /// about to use it.
    CleanUp,
    /// `init --undo`. The tag must name its cluster.
    Undo,
}

/// What else follows from a tag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sign {
    /// Some machine uses the droplet as its base droplet, so it must not be removed.
    Base,
    /// The account page shows the droplet's group as managed by dropscale.
    Managed,
    /// The tag still matters when no droplet has it: as history, or as state that the base droplet
    /// has lost.
    Lasting,
}

impl TagKind {
    /// Returns the kind that a tag starts like. Its fields may be unreadable.
    pub fn of(text: &str) -> Option<&'static Self> {
        Self::all().find(|kind| kind.strip_start(text).is_some())
    }

    pub(super) fn all() -> impl Iterator<Item = &'static Self> {
        SECTIONS.iter().flat_map(|(_, kinds)| *kinds)
    }

    /// Returns true if a text has this kind's start. Testing the last byte first is faster.
    #[inline]
    pub(super) fn is_start_of(&self, text: &str) -> bool {
        let [earlier @ .., last] = self.start.as_bytes() else { return true };
        let bytes = text.as_bytes();
        bytes.len() > earlier.len() && bytes[earlier.len()] == *last && bytes.starts_with(earlier)
    }

    pub(super) fn strip_start<'a>(&self, text: &'a str) -> Option<&'a str> {
        text.strip_prefix(self.start).filter(|rest| rest.is_empty() || !self.fields.is_empty())
    }

    pub fn is_removed_by(&self, remover: Remover) -> bool {
        self.removers.contains(&remover)
    }

    pub fn shows(&self, sign: Sign) -> bool {
        self.signs.contains(&sign)
    }

    fn markdown_row(&self) -> String {
        let Self { start, fields, meaning, end, .. } = self;
        let prefix = match self.scope {
            TagScope::Droplet | TagScope::ClusterTag | TagScope::Clones => "",
            TagScope::Prefix => "<prefix>:",
            TagScope::ReleasePrefix => "<prefix>_release:",
            TagScope::CooldownPrefix => "<prefix>-",
        };
        let target = match self.target {
            TagTarget::Base => "base",
            TagTarget::Clone => "clone",
            TagTarget::BaseOrClone => "base, clone",
            TagTarget::Any => "any",
            TagTarget::None => "none",
        };
        let removers = self.removers.iter().map(|remover| match remover {
            Remover::Person => "you",
            Remover::Adopt => "`adopt`",
            Remover::CleanUp => "clean-up",
            Remover::Undo => "`init --undo`",
        });

        let fields = fields.replace('|', "\\|");
        let removers = removers.collect::<Vec<_>>().join(", ");
        format!("| `{start}{prefix}{fields}` | {target} | {meaning} | {end} | {removers} |\n")
    }
}

/// Returns the tables of `docs/tags.md`.
pub fn tags_markdown() -> String {
    let mut text = String::new();
    for (title, kinds) in SECTIONS {
        let _ = write!(
            text,
            "\n## {title}\n\n| tag | on | meaning | ends | also removed by \
             |\n|---|---|---|---|---|\n"
        );
        text.extend(kinds.iter().map(TagKind::markdown_row));
    }
    text
}
