//! Tags.

use super::{World, ms};
use crate::simulator::ApiError;

/// Returns true for 1 to 255 letters, digits, `_`, `-` and `:`.
pub fn is_valid(tag: &str) -> bool {
    (1..=255).contains(&tag.len())
        && tag.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-:".contains(&b))
}

impl World {
    /// Returns all tags with the number of their droplets.
    pub fn tags(&self) -> Vec<(&str, usize)> {
        self.tags.keys().map(|tag| (tag.as_str(), self.count_tagged(tag))).collect()
    }

    /// Returns the number of droplets with a tag.
    pub fn tag(&self, tag: &str) -> Result<usize, ApiError> {
        self.require_tag(tag).map(|()| self.count_tagged(tag))
    }

    fn count_tagged(&self, tag: &str) -> usize {
        self.droplets
            .values()
            .filter(|droplet| self.is_visible(droplet) && droplet.tags.contains(tag))
            .count()
    }

    pub(super) fn require_tag(&self, tag: &str) -> Result<(), ApiError> {
        if self.tags.contains_key(tag) { Ok(()) } else { Err(ApiError::not_found()) }
    }

    /// Creates a tag unless it exists.
    pub fn create_tag(&mut self, tag: &str) -> Result<(), ApiError> {
        if !is_valid(tag) {
            return Err(ApiError::invalid_tag(tag));
        }
        self.find_or_create_tag(tag.to_owned());
        Ok(())
    }

    /// Returns the tag in the upper and lower case that it was first created with, as the API does.
    pub(super) fn find_or_create_tag(&mut self, tag: String) -> String {
        if let Some(existing) =
            self.tags.keys().find(|existing| existing.eq_ignore_ascii_case(&tag))
        {
            return existing.clone();
        }
        self.tags.insert(tag.clone(), self.now_ms);
        tag
    }

    /// Deletes a tag and removes it from all droplets.
    pub fn delete_tag(&mut self, tag: &str) -> Result<(), ApiError> {
        self.require_tag(tag)?;
        self.tags.remove(tag);
        let ids: Vec<u64> = self.droplets.keys().copied().collect();
        for id in ids {
            self.remove_tag_from(tag, id)?;
        }
        Ok(())
    }

    pub(super) fn is_tag_usable(&self, tag: &str) -> bool {
        let usable_since = self.now_ms - ms(self.scenario.consistency.tag_usable_after);
        self.tags.get(tag).is_some_and(|created_at| *created_at <= usable_since)
    }

    /// Adds a tag to a droplet. The tag must have existed for `consistency.tag_usable_after`.
    pub fn tag_droplet(&mut self, tag: &str, id: u64) -> Result<(), ApiError> {
        if !self.is_tag_usable(tag) {
            return Err(ApiError::not_found());
        }

        let droplet = self.droplets.get_mut(&id).ok_or_else(ApiError::not_found)?;
        if !droplet.tags.contains(tag) {
            self.lasting.check_tag_count(droplet.tags.len() + 1)?;
            droplet.change_tags(self.now_ms, |tags| {
                tags.insert(tag.to_owned());
            });
            self.update_members();
        }
        Ok(())
    }

    pub fn untag_droplet(&mut self, tag: &str, id: u64) -> Result<(), ApiError> {
        self.require_tag(tag)?;
        self.remove_tag_from(tag, id)
    }

    fn remove_tag_from(&mut self, tag: &str, id: u64) -> Result<(), ApiError> {
        let droplet = self.droplets.get_mut(&id).ok_or_else(ApiError::not_found)?;
        if droplet.tags.contains(tag) {
            droplet.change_tags(self.now_ms, |tags| {
                tags.remove(tag);
            });
            self.update_members();
        }
        Ok(())
    }
}
