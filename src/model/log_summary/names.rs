//! Numbers the names of one kind, so that a line takes a few bytes and counting needs no hashing.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::mem;

pub type NameId = u16;

/// Stands for a name that the log lacks, or that was too rare to keep.
pub const UNNAMED: NameId = 0;

pub const MAX_NAMES: usize = 10_000;

#[derive(Clone, Default)]
struct Entry {
    name: String,
    example: String,
}

#[derive(Clone)]
pub struct Names {
    ids: HashMap<String, NameId>,
    entries: Vec<Entry>,
    /// The name that was inserted last. Most lines repeat the log and the agent of the previous one.
    latest: NameId,
}

impl Default for Names {
    fn default() -> Self {
        Self { ids: HashMap::new(), entries: vec![Entry::default()], latest: UNNAMED }
    }
}

impl Names {
    /// Returns the number of ids, including [`UNNAMED`].
    pub fn count(&self) -> usize {
        self.entries.len()
    }

    pub fn find(&self, name: &str) -> Option<NameId> {
        self.ids.get(name).copied()
    }

    pub fn name(&self, index: usize) -> &str {
        &self.entries[index].name
    }

    pub fn example(&self, index: usize) -> &str {
        &self.entries[index].example
    }

    /// Returns the id of a name, and keeps its latest example.
    pub fn insert(&mut self, name: &str, example: &str) -> NameId {
        let is_repeated = self.latest != UNNAMED && self.name(self.latest.into()) == name;
        let known = if is_repeated { Some(self.latest) } else { self.find(name) };
        if let Some(id) = known {
            self.latest = id;
            if !example.is_empty() {
                example.clone_into(&mut self.entries[usize::from(id)].example);
            }
            return id;
        }
        let Ok(id) = NameId::try_from(self.entries.len()) else { return UNNAMED };
        self.ids.insert(name.to_owned(), id);
        self.entries.push(Entry { name: name.to_owned(), example: example.to_owned() });
        id
    }

    /// Keeps the names with the highest weights. Returns the new id for each old one.
    pub fn forget_rare(&mut self, weights: &[usize]) -> Vec<NameId> {
        let old = mem::take(self);
        let mut kept: Vec<usize> = (1..old.count()).filter(|index| weights[*index] > 0).collect();
        kept.sort_by_key(|index| Reverse((weights[*index], *index)));
        kept.truncate(MAX_NAMES / 4);

        let mut new_ids = vec![UNNAMED; old.count()];
        for index in kept {
            new_ids[index] = self.insert(old.name(index), old.example(index));
        }
        new_ids
    }
}
