//! [`Scaler`], which names its cloud in its type.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use super::Operation;
use crate::compat::observe::Observer;
use crate::control::scaling::{
    self as program, ClusterScaler, Nonces, OperationState, Reporter, delete_each_tag,
};
use crate::io::cloud::{Cloud, CloudError};
use crate::model::cluster::ClusterSpec;
use crate::model::policy::Policy;

pub struct Scaler<C>(ClusterScaler, PhantomData<Arc<C>>);

impl<C> fmt::Debug for Scaler<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Scaler").field("cluster", &self.0.spec.name).finish_non_exhaustive()
    }
}

impl<C: Cloud> Scaler<C> {
    pub fn new(cloud: Arc<C>, spec: Arc<ClusterSpec>, policy: Arc<Policy>, nonces: Nonces) -> Self {
        Self(ClusterScaler::new(cloud, spec, policy, nonces), PhantomData)
    }

    /// Runs an operation until it ends.
    pub async fn run(
        &self,
        observer: Observer<C>,
        operation: Operation,
        report: Reporter,
    ) -> OperationState {
        self.run_any(observer, operation.into(), report).await
    }

    #[doc(hidden)]
    pub async fn run_any(
        &self,
        observer: Observer<C>,
        operation: program::Operation,
        report: Reporter,
    ) -> OperationState {
        self.0.run(observer.0, operation, report).await.state
    }

    /// Interrupts the running operation. It releases its lock and leaves its tags, so that any
    /// controller can finish it.
    pub fn stop(&self) {
        self.0.stop();
    }
}

/// Deletes tags. Stops at the first error: the next refresh finds the rest again.
pub async fn delete_tags(cloud: &impl Cloud, tags: &[String]) -> Result<(), CloudError> {
    delete_each_tag(cloud, tags).await
}
