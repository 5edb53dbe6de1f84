//! A plain `deploy` releases whatever is installed on the base droplet. Once a version was built
//! elsewhere, that is usually an older one, so advice asks for a snapshot's name instead.

use crate::model::cluster::{Advice, Observation, Remedy};

impl Observation {
    /// Returns the released snapshot in use, if it is not from the base droplet and that droplet is
    /// not known to have run it.
    pub(crate) fn version_built_elsewhere(&self) -> Option<u64> {
        let in_use = self.release.as_ref()?.in_use.image;
        let is_taken_from_base = self.image(in_use).is_some_and(|image| self.is_of_base(image));
        let has_run_on_base = self.base_image() == Some(in_use)
            || self.release_records.iter().any(|record| record.base_image == Some(in_use));
        if is_taken_from_base || has_run_on_base { None } else { Some(in_use) }
    }

    pub(crate) fn is_built_elsewhere(&self) -> bool {
        self.version_built_elsewhere().is_some()
    }

    /// Says how future clones get the files that a command has changed on the present droplets.
    pub fn advise_on_changed_files(&self, has_run_on_base: bool) -> Advice {
        let way = match self.version_built_elsewhere() {
            Some(image) => format!(
                "add them to the next build, because {} was not taken from the base droplet. \
                 Release that build with ",
                self.image_label(image)
            ),
            None if has_run_on_base => "release the base droplet with ".to_owned(),
            None => "make them on the base droplet, and release it with ".to_owned(),
        };
        Advice::new(format!("New clones will not have changes to files. To keep them, {way}"))
            .name(Remedy::release(self.is_built_elsewhere()))
    }
}
