//! The reservation that a series leaves on droplets. Between two steps the lock is free, and autoscaling would remove the
//! droplet that the next step needs to spare. Earlier releases ignore the tag.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;

use super::fields::{host_label, parse_unix_seconds};
use super::table::RESERVATION;
use crate::model::cluster::{
    ClusterSpec, Droplet, Member, Nonce, Observation, Role, Tag, TagValue, elapsed, short_list,
};

/// Keeps autoscaling from scaling down while a series of reboots or commands, or a replacement,
/// runs. `attach` and `power-on` also write one while they wait without the lock. With the nonce of a
/// lock, it marks that lock as open.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Reservation {
    pub until: Timestamp,
    /// Keeps the tags of two series apart.
    pub nonce: Nonce,
    pub host: String,
}

impl Reservation {
    /// How long a reservation outlives a series that was killed, at most.
    pub const LIFETIME: Duration = Duration::from_mins(5);

    pub fn new(now: Timestamp, nonce: Nonce, host: &str) -> Self {
        let until = now.checked_add(Self::LIFETIME).unwrap_or(now);
        Self { until, nonce, host: host_label(host) }
    }

    /// Parses a reservation with any clone prefix.
    pub fn parse(tag: &str) -> Option<Self> {
        if !tag.starts_with(RESERVATION) {
            return None;
        }
        if let TagValue::Reservation(it) = Tag::parse(tag)?.value { Some(it) } else { None }
    }

    pub(super) fn from_fields(fields: &str) -> Option<Self> {
        let mut parts = fields.split(':');
        let until = parse_unix_seconds(parts.next()?)?;
        let nonce = Nonce::parse(parts.next()?)?;
        let host = parts.next()?.to_owned();
        parts.next().is_none().then_some(Self { until, nonce, host })
    }

    pub fn tag(&self, prefix: &str) -> String {
        let Self { until, nonce, host } = self;
        format!("{RESERVATION}{prefix}:{}:{nonce}:{host}", until.as_second())
    }

    /// Returns true until the reservation ends, unless its end is so far away that a clock was wrong.
    pub fn applies(&self, now: Timestamp) -> bool {
        self.until > now && elapsed(now, self.until) <= Self::LIFETIME * 2
    }

    pub fn of_droplet(droplet: &Droplet, spec: &ClusterSpec) -> impl Iterator<Item = Self> {
        droplet.tags.iter().filter_map(|tag| match Tag::of(&spec.clone_prefix, tag)?.value {
            TagValue::Reservation(reservation) => Some(reservation),
            _ => None,
        })
    }

    pub fn describe(&self, now: Timestamp) -> String {
        let whereabouts = self.whereabouts(now);
        format!("nothing scales down while a command works on the droplets{whereabouts}")
    }

    /// Says why a second replacement of a clone waits.
    pub fn describe_rival(&self, clone: &str, now: Timestamp) -> String {
        format!("Waiting for another command that works on {clone}{}", self.whereabouts(now))
    }

    /// Says where the series runs, and when its reservation ends in case the series was killed.
    fn whereabouts(&self, now: Timestamp) -> String {
        let place = if self.host.is_empty() { String::new() } else { format!(" on {}", self.host) };
        let minutes = elapsed(now, self.until).as_secs().div_ceil(60).max(1);
        format!("{place} (if it was killed, that ends within {minutes}m)")
    }
}

impl Observation {
    /// Returns the reservations on the cluster's droplets, including those that have ended.
    pub(crate) fn reservations(&self, spec: &ClusterSpec) -> BTreeSet<Reservation> {
        self.members.iter().flat_map(|it| Reservation::of_droplet(&it.droplet, spec)).collect()
    }

    /// Returns the reservations that apply now, each with a droplet that has it.
    pub(crate) fn live_reservations(&self) -> impl Iterator<Item = (&Member, Reservation)> {
        let all = self.members.iter().flat_map(|member| {
            member
                .droplet
                .tags
                .iter()
                .filter_map(move |tag| Some((member, Reservation::parse(tag)?)))
        });
        all.filter(|(_, reservation)| reservation.applies(self.at))
    }

    /// Returns the reservation of a command that works on a clone. Until it ends, clones are only removed by name:
    /// the reserved one must stay, and no other one may leave in its place.
    pub(crate) fn reservation_on_clone(&self, spec: &ClusterSpec) -> Option<Reservation> {
        // A replaced queue worker keeps its reservation while it finishes its jobs, which can take hours.
        let clones = self.members.iter().filter(|it| it.role == Role::Clone && !it.is_draining());
        let reservations = clones.flat_map(|clone| Reservation::of_droplet(&clone.droplet, spec));
        reservations.filter(|reservation| reservation.applies(self.at)).max()
    }

    /// Says why clones are only removed by name, if the cause is a reservation that ends after this time.
    pub(crate) fn describe_reserved_clones(&self, ends_in: Duration) -> Option<String> {
        let mut clones = Vec::new();
        let mut whereabouts = None;
        for clone in self.members.iter().filter(|it| it.role == Role::Clone) {
            for tag in clone.droplet.tags.iter().filter_map(|tag| Tag::parse(tag)) {
                if let TagValue::Reservation(reservation) = tag.value
                    && elapsed(self.at, reservation.until) == ends_in
                {
                    clones.push(clone);
                    whereabouts = Some(reservation.whereabouts(self.at));
                }
            }
        }
        let names = short_list(&clones, |clone| clone.droplet.name.clone());
        Some(format!(
            "clones are only removed by name while a command checks or replaces {names}{}",
            whereabouts?
        ))
    }

    /// Returns the reservation that applies now: of several, the one that ends last. One that only
    /// opens a lock does not count.
    pub(crate) fn reservation(&self, spec: &ClusterSpec) -> Option<Reservation> {
        let opens_lock = |it: &Reservation| self.locks.iter().any(|lock| lock.nonce == it.nonce);
        self.reservations(spec)
            .into_iter()
            .filter(|it| it.applies(self.at) && !opens_lock(it))
            .max()
    }
}
