//! Keeps the records of the moving volumes and paths, which say whose copy is the valid one.

use super::RunningMove;
use crate::error::DeployError;
use hoist_engine::Observation;
use hoist_engine::data_records::{DataHolder, DataRecord};
use hoist_engine::observation::ObservedNode;
use hoist_plan::data::Ties;
use hoist_plan::data::location::Location;

impl RunningMove<'_> {
    /// Makes the copies on the new host those of the services. The old copy of a path keeps a
    /// holder until it is deleted.
    pub(super) async fn hand_over(&self, observed: &Observation) -> Result<(), DeployError> {
        let (project, to) = (&*self.session.project, &self.planned.to);
        let ties = Ties::current(project, observed);
        let mut moving = ties.all_sources();
        moving.retain(|source| ties.services(source).any(|name| self.planned.services.contains(name)));
        for source in moving {
            let location = Location::of(project, source, observed);
            let mut record = location.current_record();
            let own = self
                .planned
                .volumes
                .iter()
                .find(|one| one.name == source.name && source.is_path());
            let from = own.and_then(|one| super::from(&one.stage));
            let services = record
                .holders
                .values_mut()
                .flat_map(|holder| std::mem::take(&mut holder.services));
            let holder = DataHolder {
                services: services.chain(ties.services(source).cloned()).collect(),
                copied_from: from.map(str::to_owned),
                ..location.new_holder(to)
            };
            record.holders.clear();
            record
                .holders
                .extend(from.map(|from| (from.to_owned(), location.new_holder(from))));
            record.holders.insert(to.clone(), holder);
            self.context.manager()?.store_data_record(&record).await?;
        }
        Ok(())
    }

    /// Records that the new host gets a copy of a path, which a later run may delete.
    pub(super) async fn record_copy(&self, path: &str, from: &str) -> Result<(), DeployError> {
        let node = ObservedNode::of_host(&self.session.pool.nodes, &self.planned.to);
        let holder = DataHolder {
            node: node.map(|node| node.id.clone()).unwrap_or_default(),
            copied_from: Some(from.to_owned()),
            ..DataHolder::default()
        };
        self.change_record(path, |record| {
            drop(record.holders.insert(self.planned.to.clone(), holder))
        })
        .await
    }

    /// Records that a host no longer has a copy of a path.
    pub(super) async fn record_deletion(&self, path: &str, host: &str) -> Result<(), DeployError> {
        let change = |record: &mut DataRecord| {
            record.holders.remove(host);
            for holder in record.holders.values_mut() {
                holder.copied_from.take_if(|original| original == host);
            }
        };
        self.change_record(path, change).await
    }

    async fn change_record(&self, path: &str, change: impl FnOnce(&mut DataRecord)) -> Result<(), DeployError> {
        let manager = self.context.manager()?;
        let records = manager.data_records(Some(&self.session.project.name)).await?;
        if let Some(mut record) = records.into_iter().find(|record| record.name == path) {
            change(&mut record);
            manager.store_data_record(&record).await?;
        }
        Ok(())
    }
}
