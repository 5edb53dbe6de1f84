//! Chooses the SSH key of clones, and says what follows if they get none.

use super::Init;
use super::questions::{ask_number, ask_number_without_default};
use crate::app::program::console::safe;
use crate::app::program::exit::Failure;
use crate::control::doctor::KeyNeed;
use crate::control::setup::{Proposal, Wanted};
use crate::io::cloud::SshKey;

/// The key that clones get.
pub enum CloneKey {
    /// The ID of the chosen key.
    Chosen(String),
    Missing(MissingKey),
}

pub struct MissingKey {
    need: KeyNeed,
    /// Whether the account is known to have no key.
    must_be_added: bool,
}

impl CloneKey {
    pub fn id(&self) -> Option<String> {
        match self {
            Self::Chosen(id) => Some(id.clone()),
            Self::Missing(_) => None,
        }
    }

    pub fn prevents_clones(&self) -> bool {
        matches!(self, Self::Missing(MissingKey { need: KeyNeed::Required { .. }, .. }))
    }

    /// Returns what is left to do after `init`.
    pub fn next_step(&self) -> Option<String> {
        let Self::Missing(missing) = self else { return None };
        let purpose = match missing.need {
            KeyNeed::Optional => return None,
            KeyNeed::Required { .. } => "No clone can be created without an SSH key",
            KeyNeed::Unknown { .. } => "DigitalOcean may refuse clones without an SSH key",
        };
        Some(format!("{purpose}. {}", missing.remedy()))
    }
}

impl MissingKey {
    fn warning(&self) -> String {
        if self.need == KeyNeed::Optional {
            return "without `clone.ssh_keys`, clones get an expired root password, and `run` and \
                    `logs` can fail there"
                .to_owned();
        }
        format!("clones get no SSH key. {} {}", self.need.consequence(), self.remedy())
    }

    fn remedy(&self) -> String {
        let source = if self.must_be_added {
            "Add a key with `doctl compute ssh-key import NAME --public-key-file FILE`"
        } else {
            "List your keys with `doctl compute ssh-key list`"
        };
        format!("{source}, and set `clone.ssh_keys = [\"ID\"]` in the cluster's configuration")
    }
}

impl Init<'_> {
    /// Chooses the key for clones. It gives access to all, so only a person may pick among several.
    pub(super) async fn choose_ssh_key(&self, proposal: &Proposal) -> Result<CloneKey, Failure> {
        let listed = self.client.ssh_keys().await;
        if let Err(error) = &listed {
            self.warn(&format!(
                "cannot list your SSH keys, so set `clone.ssh_keys` yourself. {error}"
            ));
        }
        let must_be_added = listed.as_ref().is_ok_and(Vec::is_empty);
        let keys = listed.unwrap_or_default();
        if let [only] = keys.as_slice() {
            return Ok(CloneKey::Chosen(only.id.to_string()));
        }

        let snapshot = match &proposal.snapshot {
            Wanted::Found(snapshot) => Some(snapshot),
            Wanted::Missing(_) => None,
        };
        let need = KeyNeed::read(&self.client, &proposal.base, snapshot).await;
        if !keys.is_empty()
            && self.choices.can_ask(self.console)
            && let Some(key) = self.ask_for_key(&keys, &need)?
        {
            return Ok(CloneKey::Chosen(key.id.to_string()));
        }

        let missing = MissingKey { need, must_be_added };
        self.warn(&missing.warning());
        Ok(CloneKey::Missing(missing))
    }

    fn ask_for_key<'k>(
        &self,
        keys: &'k [SshKey],
        need: &KeyNeed,
    ) -> Result<Option<&'k SshKey>, Failure> {
        let console = self.console;
        if let KeyNeed::Required { image } = need {
            console.note(&format!("New droplets come from {image}, so they need an SSH key."));
        }
        console.note("Which SSH key may log in to new droplets as root?");
        match need {
            KeyNeed::Optional => console.note("  0) none"),
            KeyNeed::Unknown { .. } => console.note("  0) none, which DigitalOcean may refuse"),
            KeyNeed::Required { .. } => {}
        }
        for (number, key) in (1..).zip(keys) {
            console.note(&safe(&format!("  {number}) {}", key.name), console.style));
        }

        let number = match need {
            KeyNeed::Required { .. } => {
                ask_number_without_default("Number", 1..=keys.len(), console)?
            }
            _ => ask_number("Number", 0, 0..=keys.len(), console)?,
        };
        Ok(number.checked_sub(1).and_then(|index| keys.get(index)))
    }
}
