//! Tests scheduled jobs, backups and alerts.

mod backup_losses;
mod backup_moments;
mod backups;
mod containers;
mod jobs;
mod outage;
mod pruning;
