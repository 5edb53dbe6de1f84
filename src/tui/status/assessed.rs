//! Keeps the assessment of each cluster until its data changes. Many parts of a frame read it, and
//! it takes too long to work out for each of them.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use super::stale_for;
use crate::control::worker::{ClusterState, ConnectionState, Evaluation};
use crate::io::hook::SharedSettings;
use crate::model::cluster::Metric;
use crate::model::policy::{Assessment, Capacity, Harm, Ruler};
use crate::tui::view::Context;
use crate::tui::widgets::Value;

/// While the display is frozen, the header shows a newer state than the page.
const STATES_OF_CLUSTER: usize = 2;

/// By the name of the cluster. The state that was used last comes first.
#[derive(Default)]
pub(crate) struct Assessments(RefCell<BTreeMap<String, Vec<Rc<Assessed>>>>);

pub(crate) struct Assessed {
    cluster: ClusterState,
    pub assessment: Arc<Assessment>,
    /// A group that is only watched has none.
    pub evaluation: Option<Evaluation>,
    ruler: OnceCell<Option<Ruler>>,
}

impl Assessed {
    fn new(cluster: &ClusterState, settings: &SharedSettings) -> Option<Self> {
        let evidence = cluster.evidence(settings)?;
        let evaluation = cluster.evaluation(settings);
        let assessment = match &evaluation {
            Some(evaluation) => Arc::new(evaluation.assess(&cluster.spec)),
            None => Arc::new(Assessment::new(&evidence.diagnose(), evidence)),
        };
        Some(Self { cluster: cluster.clone(), assessment, evaluation, ruler: OnceCell::new() })
    }

    pub fn ruler(&self, settings: &SharedSettings) -> Option<&Ruler> {
        let Evaluation { decision, diagnosis, .. } = self.evaluation.as_ref()?;
        let evidence = self.cluster.evidence(settings)?;
        let capacity = self.assessment.capacity.as_ref();
        self.ruler.get_or_init(|| Ruler::new(capacity, decision, diagnosis, evidence)).as_ref()
    }

    fn is_of(&self, cluster: &ClusterState) -> bool {
        let own = &self.cluster;
        own.observation.as_ref().map(Arc::as_ptr) == cluster.observation.as_ref().map(Arc::as_ptr)
            && own.decision.as_ref().map(Arc::as_ptr) == cluster.decision.as_ref().map(Arc::as_ptr)
            && Arc::ptr_eq(&own.history, &cluster.history)
            && Arc::ptr_eq(&own.findings, &cluster.findings)
            && Arc::ptr_eq(&own.log, &cluster.log)
            && Arc::ptr_eq(&own.policy, &cluster.policy)
            && Arc::ptr_eq(&own.spec, &cluster.spec)
    }
}

impl Context<'_> {
    /// Returns `None` until the cluster has been read.
    pub(crate) fn assessed(&self) -> Option<Rc<Assessed>> {
        let mut all = self.assessments.0.borrow_mut();
        let known = all.entry(self.cluster.spec.name.clone()).or_default();
        let assessed = match known.iter().position(|assessed| assessed.is_of(self.cluster)) {
            Some(index) => known.remove(index),
            None => Rc::new(Assessed::new(self.cluster, self.cluster_settings)?),
        };

        known.insert(0, Rc::clone(&assessed));
        known.truncate(STATES_OF_CLUSTER);
        Some(assessed)
    }

    /// Returns the assessment, unless its data is outdated.
    fn current_assessment(&self) -> Option<Arc<Assessment>> {
        let is_failing = matches!(self.cluster.connection, ConnectionState::Failing { .. });
        if is_failing || stale_for(self.cluster, self.now).is_some() {
            return None;
        }
        Some(Arc::clone(&self.assessed()?.assessment))
    }

    /// Returns the capacity, unless its data is outdated.
    pub(crate) fn capacity(&self) -> Option<Capacity> {
        let mut capacity = self.current_assessment()?.capacity?;
        capacity.do_visitors_suffer |= self.harm().is_some();
        Some(capacity)
    }

    /// Returns the worst harm that current data shows.
    pub(crate) fn harm(&self) -> Option<Harm> {
        let assessment = self.current_assessment()?;
        let harm = match Value::live_mean(self, Metric::Cpu).and_then(|cpu| cpu.get()) {
            Some(percent) => assessment.harm_with_live_cpu(percent)?,
            None => assessment.harm?,
        };

        // The droplets of a watched group may be off on purpose.
        if harm == Harm::Down && self.cluster.group.is_some() { None } else { Some(harm) }
    }
}
