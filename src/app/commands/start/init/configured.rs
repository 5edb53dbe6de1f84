//! What a repeated `init` does for a cluster that is configured already.

use serde_json::json;

use super::{Init, file};
use crate::app::program::cluster_flags::ClusterFlags;
use crate::app::program::exit::{Exit, Failure};
use crate::control::setup::Inventory;

impl Init<'_> {
    /// Saves `--ssh-user`, and says where the other flags have their effect now.
    pub(super) async fn review_configured(&self, inventory: &Inventory) -> Result<Exit, Failure> {
        self.review_configured_balancers(inventory).await;

        let names: Vec<&str> =
            self.existing.clusters.iter().map(|cluster| cluster.spec.name.as_str()).collect();
        let mut sentences =
            vec![format!("{} already configures {}", self.path.display(), names.join(", "))];

        match &self.user_change {
            Some(change) if self.global.dry_run => {
                sentences.push(format!("Without --dry-run, this sets {}", change.describe()));
            }
            Some(change) => {
                file::save_ssh_user(&self.path, &change.user)?;
                sentences.push(format!("This run has set {}", change.describe()));
            }
            None => {}
        }
        if self.args.asks_for_survey() {
            let doctor = if self.args.sudo { "doctor --ssh --sudo" } else { "doctor --ssh" };
            let command = ClusterFlags::as_given(self.global).command(doctor);
            sentences.push(format!("For a survey, run `{command}`"));
        }
        sentences.push("To add another cluster, choose its droplet with --droplet".to_owned());

        let text = sentences.join(". ");
        self.console.show(
            || json!({ "success": true, "msg": text, "file": self.path }),
            || format!("{text}\n"),
        )?;
        Ok(Exit::Done)
    }
}
