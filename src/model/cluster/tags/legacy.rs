//! Tags of version `2f7c62e`. It recognised clones by their names, so its clones have no ownership
//! tag. The tags of its unfinished operations prove that a clone is ours: only dropscale writes
//! them, and only to clones.

use super::operation::binding_value;
use crate::model::cluster::{
    ClusterSpec, Droplet, Nonce, OperationTag, TagValue, clone_number, owning_cluster,
};

/// The tag of a clone that has lost the cluster's tag, and with it its place behind the load
/// balancer, and is being removed.
pub fn leaving_tag(cluster_tag: &str) -> String {
    format!("dropscale:leaving:{cluster_tag}")
}

/// Returns true if an operation of version `2f7c62e` adds or removes this droplet. The tags of
/// later releases have longer nonces: if their clones have no ownership tag, a person has disowned
/// them.
fn is_in_operation(droplet: &Droplet) -> bool {
    droplet
        .draining()
        .or_else(|| droplet.pending())
        .is_some_and(|operation| operation.nonce.is_of_operation())
}

/// Returns true if the droplet may have tags that only version `2f7c62e` writes.
pub fn is_marked(droplet: &Droplet) -> bool {
    is_in_operation(droplet)
        || droplet.tags.iter().any(|tag| matches!(binding_value(tag), Some(TagValue::Leaving)))
}

/// Returns the tags that a clone lacks because an operation of version `2f7c62e` is unfinished.
/// With them, it looks as if a later release had worked on it. Empty for all other droplets.
pub fn missing_tags(droplet: &Droplet, spec: &ClusterSpec) -> Vec<String> {
    let is_in_cluster = droplet.has_tag(&spec.tag);
    let is_leaving = !is_in_cluster && droplet.has_tag(&leaving_tag(&spec.tag));
    let is_unfinished = is_leaving || (is_in_cluster && is_in_operation(droplet));
    if !is_unfinished {
        return Vec::new();
    }

    let mut missing = Vec::new();
    if !droplet.is_owned(spec) {
        let is_clone =
            clone_number(&spec.clone_prefix, &droplet.name).is_some() && !spec.is_base(droplet);
        let has_other_owner = droplet.tags.iter().any(|tag| owning_cluster(tag).is_some());
        if !is_clone || has_other_owner {
            return Vec::new();
        }
        missing.push(spec.ownership_tag());
    }
    if is_leaving && droplet.draining().is_none() {
        // The tag is for this droplet alone, because a finished removal deletes its tag everywhere.
        let nonce = Nonce::new(droplet.id.0).for_clone(0);
        missing.push(OperationTag { at: droplet.created_at, nonce }.draining());
    }
    missing
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::scaling::tests::spec;

    fn missing(name: &str, tags: &[&str]) -> Vec<String> {
        let tags = tags.iter().map(|tag| (*tag).to_owned()).collect();
        missing_tags(&Droplet { tags, ..Droplet::example(7, name) }, &spec())
    }

    #[test]
    fn unfinished_operations_prove_that_a_clone_is_ours() {
        let ownership = "dropscale:clone:web:web";
        let pending = "dropscale:pending:1763935200:476ba9be24b2df3e";
        let draining = "dropscale:draining:1763935200:476ba9be24b2df3e";
        let leaving = "dropscale:leaving:web";
        for tags in [&["web", pending][..], &["web", draining], &[leaving, draining]] {
            assert_eq!(missing("web007", tags), [ownership], "{tags:?}");
        }
        let own_draining = "dropscale:draining:0:000000000000000700";
        assert_eq!(missing("web007", &[leaving]), [ownership, own_draining]);
        assert_eq!(missing("web007", &[leaving, ownership]), [own_draining]);
    }

    #[test]
    fn other_droplets_lack_nothing() {
        let pending = "dropscale:pending:1763935200:476ba9be24b2df3e";
        for (name, tags) in [
            ("web007", &["web"][..]),
            ("web007", &[pending]),
            ("web007", &["web", "dropscale:leaving:web"]),
            ("db", &["web", pending]),
            ("web-base", &["web", pending]),
            ("web007", &["web", pending, "dropscale:clone:web:web"]),
            ("web007", &["web", pending, "dropscale:clone:web:api"]),
            ("web007", &["web", "dropscale:pending:1763935200:476ba9be24b2df3e00"]),
        ] {
            assert_eq!(missing(name, tags), [""; 0], "{name}: {tags:?}");
        }
    }
}
