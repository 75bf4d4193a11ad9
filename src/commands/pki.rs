//! Implements `hoist pki` and `hoist hosts trust`.

use clap::{ArgGroup, Args, Subcommand};

use crate::bootstrap::pki::Protection;
use crate::cli::dry_run;
use crate::cli::error::CliError;
use crate::cli::options::format::FormatOption;
use crate::cli::project;
use crate::cli::settings::Settings;
use crate::ui;
use crate::ui::output::Output;
use hoist_compose::Project;
use hoist_deploy::Operator;
use hoist_deploy::commands::pki::rotate::{Rotation, rotate};
use hoist_deploy::commands::pki::{enrol, migrate, protect, status};

/// Manage the certificates of the pool's hosts and operators.
#[derive(Debug, Args)]
pub struct PkiArguments {
    #[command(subcommand)]
    command: PkiCommand,
}

const PROTECT_EXAMPLES: &str = "\
Examples:
  hoist pki protect --passphrase
  hoist pki protect --encrypt 'age -R ~/recipients' --decrypt 'age -d -i ~/identity'";

#[derive(Debug, Subcommand)]
enum PkiCommand {
    /// List the CA, the certificates of hosts and operators, and signing requests
    Status {
        #[command(flatten)]
        format: FormatOption,
    },
    /// Replace the keys and certificates of engines, one host at a time
    Rotate {
        /// Replace the CA too; with `--adopt`, even if its key is lost
        #[arg(long, conflicts_with = "hosts")]
        ca: bool,
        /// Limit to this host; can be repeated
        #[arg(long = "host", value_name = "HOST")]
        hosts: Vec<String>,
    },
    /// Revoke the access of operators by replacing the CA, one host at a time
    Revoke {
        /// Names or fingerprints, as in `hoist pki status`
        #[arg(required = true, value_name = "OPERATOR")]
        operators: Vec<String>,
    },
    /// Encrypt the CA key on this machine
    #[command(after_help = PROTECT_EXAMPLES)]
    Protect(ProtectArguments),
    /// Remove the CA key from the hosts of a pool created by an older version of Hoist.
    ///
    /// Shows the steps; `--yes` runs them.
    Migrate,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("method").required(true))]
struct ProtectArguments {
    /// Use the passphrase in `HOIST_CA_PASSPHRASE`
    #[arg(long, group = "method")]
    passphrase: bool,
    /// Use a shell command that encrypts its input
    #[arg(long, group = "method", requires = "decrypt", value_name = "COMMAND")]
    encrypt: Option<String>,
    /// Use a shell command that decrypts the output of `--encrypt`
    #[arg(long, conflicts_with_all = ["passphrase", "none"], value_name = "COMMAND")]
    decrypt: Option<String>,
    /// Store the key without encryption
    #[arg(long, group = "method")]
    none: bool,
}

#[derive(Debug, Args)]
pub struct TrustArguments {
    /// Name of this operator [default: USER@MACHINE]
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    name: Option<String>,
    /// Approve the request of another machine; needs the CA key
    #[arg(long, conflicts_with = "name", value_name = "FINGERPRINT")]
    approve: Option<String>,
}

/// Loads the project and runs a command on the certificates of its pool.
pub async fn pki(arguments: PkiArguments, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let project = match arguments.command {
        PkiCommand::Status { .. } => project::load_running(&[], settings, output)?.0,
        _ => project::load(settings, output)?,
    };
    let reader = settings.read_only_operator(output);
    let rotation = match arguments.command {
        PkiCommand::Rotate { ca: true, .. } => Rotation::Ca,
        PkiCommand::Rotate { hosts, .. } => Rotation::Hosts(hosts),
        PkiCommand::Revoke { operators } => Rotation::Revoke(operators),
        PkiCommand::Migrate => return migrate(&project, settings, output).await,
        PkiCommand::Status { format } => {
            let identities = status::status(&project, &reader).await?;
            format.print(ui::pki::status(&identities), ui::pki::status_json(&identities), output)?;
            return Ok(());
        }
        PkiCommand::Protect(arguments) => {
            let protection = match arguments.encrypt.zip(arguments.decrypt) {
                Some((encrypt, decrypt)) => Protection::Commands { encrypt, decrypt },
                None if arguments.none => Protection::None,
                None => Protection::Passphrase,
            };
            if settings.dry_run {
                return dry_run::show(
                    [format!(
                        "~ this machine stores the CA key of pool {} with this protection",
                        project.pool.name
                    )],
                    output,
                );
            }
            protect(&project, &reader, protection)?;
            output.remark(if arguments.none {
                "the CA key is not encrypted"
            } else {
                "the CA key is encrypted"
            });
            return Ok(());
        }
    };
    if settings.dry_run {
        let (change, hosts, revoked): (_, &[String], &[String]) = match &rotation {
            Rotation::Hosts(hosts) => (
                "gets a new key and certificate, and restarts its engine in turn",
                hosts,
                &[],
            ),
            Rotation::Ca => (NEW_CA, &[], &[]),
            Rotation::Revoke(operators) => (NEW_CA, &[], operators),
        };
        check_known(revoked, &project, settings, output).await?;
        let hosts = dry_run::on_hosts(change, hosts, &project, settings, output).await?;
        return dry_run::show(
            revoked.iter().map(|name| format!("- operator {name}")).chain(hosts),
            output,
        );
    }
    let command = async |operator: &Operator| rotate(&project, operator, rotation).await;
    Ok(settings.with_progress(output, None, command).await?)
}

pub(super) const NEW_CA: &str = "changes to a new CA, and restarts its engine in turn";

/// Fails a dry run unless `pki status` lists these names or fingerprints.
pub(super) async fn check_known(
    names: &[String],
    project: &Project,
    settings: &Settings,
    output: &Output,
) -> Result<(), CliError> {
    let all = status::status(project, &settings.read_only_operator(output)).await?;
    let is_known = |name: &String| {
        all.iter()
            .any(|one| one.name == *name || one.fingerprint.as_ref() == Some(name))
    };
    names.iter().find(|name| !is_known(name)).map_or(Ok(()), |name| {
        Err(CliError::Usage {
            message: format!("the pool knows no operator or request `{name}`"),
            hint: Some("run `hoist pki status` to list them".to_owned()),
        })
    })
}

async fn migrate(project: &Project, settings: &Settings, output: &Output) -> Result<(), CliError> {
    let Some(migration) = migrate::plan(project, &settings.read_only_operator(output)).await? else {
        output.remark(&format!("pool `{}` needs no migration", project.pool.name));
        return Ok(());
    };
    output.data(&ui::pki::migration(&migration));
    if !settings.yes || settings.dry_run {
        output.remark("nothing was changed; use `--yes` to carry out the steps");
        return Ok(());
    }
    let command = async |operator: &Operator| migrate::migrate(project, operator).await;
    Ok(settings.with_progress(output, None, command).await?)
}

/// Enrols this machine, or approves the request of another one.
pub async fn trust(
    arguments: TrustArguments,
    project: &Project,
    settings: &Settings,
    output: &Output,
) -> Result<(), CliError> {
    if settings.dry_run {
        let change = match &arguments.approve {
            Some(fingerprint) => {
                check_known(arguments.approve.as_slice(), project, settings, output).await?;
                format!("admits the operator {fingerprint}")
            }
            None => "gets a request of this machine, unless that is enrolled".to_owned(),
        };
        let changes = dry_run::on_hosts(&change, &[], project, settings, output).await?;
        return dry_run::show(changes, output);
    }
    let command = async |operator: &Operator| {
        Ok::<_, CliError>(match &arguments.approve {
            Some(fingerprint) => format!(
                "`{}` is enrolled.\n",
                enrol::approve(project, operator, fingerprint).await?
            ),
            None => ui::pki::requested(&enrol::request(project, operator, arguments.name.as_deref()).await?),
        })
    };
    output.data(&settings.with_progress(output, None, command).await?);
    Ok(())
}
