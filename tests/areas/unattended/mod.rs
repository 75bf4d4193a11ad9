//! Tests scheduled jobs, backups and alerts.

mod backup_losses;
mod backups;
mod jobs;
mod outage;
mod pruning;
