//! Starts a test container on a host. An engine that answers API calls may still be unable to run
//! containers.
//!
//! Hoist builds the image itself and imports it, so no registry is needed. It contains one
//! executable of a few hundred bytes that exits at once. The test covers the image store, the
//! network, cgroups, security modules and the runtime.

use std::time::Duration;

use sha2::{Digest, Sha256};

use minijinja::context;

use crate::error::during;
use crate::facts::HostSurvey;
use crate::ssh::session::SshSession;
use crate::templates::render;
use crate::{BootstrapError, BootstrapProgress, Facts, OnBootstrapProgress};
use hoist_engine::archive::Packer;
use hoist_engine::containers::ExitCondition;
use hoist_engine::{Engine, EngineError, RetryPolicy, models, retry};

/// The name of the test container. If a run is interrupted, the next one removes the container and
/// its image.
const NAME: &str = "hoist-first-container";
const STEP: &str = "starting a test container";
const IMAGE: &str = "hoist-first-container:check";
/// Usually this takes a second. Busy or emulated hosts may need minutes.
const TIMEOUT: Duration = Duration::from_secs(300);
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(30);
/// If two operators bootstrap the same host, they remove each other's container. [`TIMEOUT`] covers
/// all attempts.
const ATTEMPTS: RetryPolicy = RetryPolicy {
    first: Duration::from_millis(500),
    longest: Duration::from_millis(500),
    attempts: 3,
    limit: TIMEOUT,
};
/// Memory limit in bytes: enough for any runtime. It also tests whether the kernel enforces memory
/// limits.
const MEMORY: i64 = 64 << 20;

/// Runs the test container, unless the host's record shows a success with the same engine, kernel
/// and security modules.
///
/// # Errors
///
/// [`BootstrapError::FirstContainer`] with the engine's message.
pub(crate) async fn verify(
    host: &str,
    session: &SshSession,
    survey: &HostSurvey,
    engine: &Engine,
    engine_version: &str,
    progress: OnBootstrapProgress<'_>,
) -> Result<(), BootstrapError> {
    let record = record(&survey.facts, engine_version);
    if survey.state.first_container.as_deref() == Some(record.as_str()) {
        return Ok(());
    }
    progress(BootstrapProgress::StartingFirstContainer);
    for notice in run(host, engine, &survey.facts).await? {
        progress(BootstrapProgress::Notice(notice));
    }
    let script =
        render("first-container.sh", context! { record }).map_err(|error| BootstrapError::step(host, STEP, error))?;
    let output = session.run_as_root(STEP, &script).await?;
    if output.success() {
        return Ok(());
    }
    Err(output.failure(
        host,
        STEP,
        "the container ran, but the result cannot be saved on the host",
    ))
}

/// Returns the record that the host keeps after a successful test. It changes with the engine, the
/// kernel and the security modules.
fn record(facts: &Facts, engine_version: &str) -> String {
    let digest = Sha256::digest(executable(&facts.architecture).unwrap_or_default());
    let program = hex::encode(&digest[..4]);
    let selinux = facts.selinux.as_deref().unwrap_or("none");
    format!(
        "{program} docker={engine_version} kernel={} apparmor={} selinux={selinux}",
        facts.kernel, facts.apparmor
    )
}

/// Runs the test container, then removes it and its image. Returns messages for the user.
async fn run(host: &str, engine: &Engine, facts: &Facts) -> Result<Vec<String>, BootstrapError> {
    let refused = |reason: String| BootstrapError::FirstContainer {
        host: host.to_owned(),
        reason,
    };
    let Some(program) = executable(&facts.architecture) else {
        return Ok(vec![format!(
            "cannot test whether Docker starts containers: Hoist has no test program for the architecture {}",
            facts.architecture
        )]);
    };
    let archive = packed(&program).map_err(|error| refused(error.to_string()))?;
    let is_interference = |error: &EngineError| error.is_not_found() || error.is_conflict();
    let run = retry(ATTEMPTS, is_interference, || async {
        let ran = run_once(engine, archive.clone()).await;
        let removed = remove(engine).await;
        ran.and_then(|ended| removed.map(|()| ended))
    });
    match tokio::time::timeout(TIMEOUT, run).await {
        Ok(Ok((0, warnings))) => Ok(notices(warnings)),
        Ok(Ok((code, _))) => Err(refused(format!(
            "the test container exited with code {code} instead of 0"
        ))),
        Ok(Err(EngineError::Call { message, .. })) => Err(refused(message)),
        Ok(Err(error)) => Err(during(host, STEP)(error)),
        Err(_) => {
            // Best effort: the engine hangs, and the error is reported in any case.
            let _ = tokio::time::timeout(REMOVAL_TIMEOUT, remove(engine)).await;
            Err(refused(format!(
                "the test container did not exit within {} s",
                TIMEOUT.as_secs()
            )))
        }
    }
}

/// Returns the exit code and the engine's warnings.
async fn run_once(engine: &Engine, archive: Vec<u8>) -> Result<(i64, Vec<String>), EngineError> {
    remove(engine).await?;
    engine.import_image(IMAGE, archive).await?;
    let body = models::ContainerCreateBody {
        image: Some(IMAGE.to_owned()),
        cmd: Some(vec!["/exit".to_owned()]),
        host_config: Some(models::HostConfig {
            memory: Some(MEMORY),
            // The default log driver may need a server that does not run yet.
            log_config: Some(models::HostConfigLogConfig {
                typ: Some("none".to_owned()),
                config: None,
            }),
            ..Default::default()
        }),
        ..Default::default()
    };
    let created = engine.create_container(NAME, None, body).await?;
    engine.start_container(&created.id).await?;
    let code = engine.wait_exit(&created.id, ExitCondition::NotRunning).await?;
    Ok((code, created.warnings))
}

async fn remove(engine: &Engine) -> Result<(), EngineError> {
    for removed in [
        engine.remove_container(NAME, true, true).await,
        engine.remove_image(IMAGE, false).await,
    ] {
        match removed {
            Err(error) if error.is_not_found() || error.is_conflict() => {}
            other => other?,
        }
    }
    Ok(())
}

/// Returns only warnings about memory limits. Engines also warn about missing swap limits, which no
/// Compose attribute needs.
fn notices(warnings: Vec<String>) -> Vec<String> {
    warnings
        .into_iter()
        .filter(|warning| warning.to_lowercase().contains("limitation discarded"))
        .map(|warning| format!("memory limits of services have no effect: {}", warning.trim()))
        .collect()
}

fn packed(program: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut packer = Packer::new(Vec::new());
    packer.add_bytes("exit", program, 0o755, (0, 0))?;
    packer.finish()
}

/// Builds a static Linux program that exits with 0. `architecture` is the output of `uname -m`.
///
/// The format is ELF (System V ABI, *Object Files*). The machine numbers come from its list
/// `e_machine`.
fn executable(architecture: &str) -> Option<Vec<u8>> {
    // Each program loads 0 and the number of the system call `exit` into registers, and calls the
    // kernel.
    let (wide, big_endian, machine, flags, code): (bool, bool, u16, u32, &[u8]) = match architecture {
        "x86_64" => (true, false, 62, 0, b"\x31\xff\xb8\x3c\0\0\0\x0f\x05"),
        "i386" | "i486" | "i586" | "i686" => (false, false, 3, 0, b"\x31\xdb\xb8\x01\0\0\0\xcd\x80"),
        "aarch64" => (true, false, 183, 0, b"\0\0\x80\xd2\xa8\x0b\x80\xd2\x01\0\0\xd4"),
        // Flags: version 5 of the ABI.
        arm if arm.starts_with("armv") => (false, false, 40, 0x0500_0000, b"\0\0\xa0\xe3\x01\x70\xa0\xe3\0\0\0\xef"),
        "riscv64" => (true, false, 243, 0, b"\x13\x05\0\0\x93\x08\xd0\x05\x73\0\0\0"),
        // Flags: version 2 of the ABI.
        "ppc64le" => (true, false, 21, 2, b"\x01\0\0\x38\0\0\x60\x38\x02\0\0\x44"),
        "s390x" => (true, true, 22, 0, b"\xa7\x29\0\0\x0a\x01"),
        _ => return None,
    };
    let mut file = Vec::new();
    let mut put = |value: u64, bytes: usize| {
        if big_endian {
            file.extend_from_slice(&value.to_be_bytes()[8 - bytes..]);
        } else {
            file.extend_from_slice(&value.to_le_bytes()[..bytes]);
        }
    };
    let word = if wide { 8 } else { 4 };
    let (header, entry) = if wide { (64, 56) } else { (52, 32) };
    let size = header + entry + code.len() as u64;
    // The largest page size of these kernels, and the lowest address that all of them can map.
    let (address, page) = (0x1_0000, 0x1_0000);

    for byte in [0x7f, b'E', b'L', b'F', 1 + u8::from(wide), 1 + u8::from(big_endian), 1] {
        put(byte.into(), 1);
    }
    // Padding of the identification, then the file type: executable.
    put(0, 8);
    put(0, 1);
    put(2, 2);
    put(machine.into(), 2);
    put(1, 4);
    put(address + header + entry, word);
    put(header, word);
    put(0, word);
    put(flags.into(), 4);
    put(header, 2);
    put(entry, 2);
    put(1, 2);
    put(0, 2);
    put(0, 2);
    put(0, 2);

    // One segment: the whole file, readable and executable.
    put(1, 4);
    if wide {
        put(5, 4);
    }
    put(0, word);
    put(address, word);
    put(address, word);
    put(size, word);
    put(size, word);
    if !wide {
        put(5, 4);
    }
    put(page, word);
    file.extend_from_slice(code);
    Some(file)
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::fs::PermissionsExt;
    use std::process::Command;

    use super::*;
    use crate::test_survey;

    const ARCHITECTURES: [&str; 7] = ["x86_64", "i686", "aarch64", "armv7l", "riscv64", "ppc64le", "s390x"];

    fn written(architecture: &str) -> tempfile::TempPath {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(&executable(architecture).unwrap()).unwrap();
        let permissions = std::fs::Permissions::from_mode(0o755);
        std::fs::set_permissions(file.path(), permissions).unwrap();
        file.into_temp_path()
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "runs a Linux program")]
    fn test_program_runs_on_this_machine() {
        let program = written(std::env::consts::ARCH);
        // A child process of another test may briefly hold the file open for writing.
        let status = (0..50)
            .find_map(|_| match Command::new(&program).status() {
                Err(error) if error.kind() == std::io::ErrorKind::ExecutableFileBusy => {
                    std::thread::sleep(Duration::from_millis(20));
                    None
                }
                other => Some(other.unwrap()),
            })
            .unwrap();
        assert_eq!(status.code(), Some(0));
    }

    #[test]
    fn test_programs_are_valid_elf_files() {
        for architecture in ARCHITECTURES {
            let file = executable(architecture).unwrap();
            let wide = file[4] == 2;
            let big_endian = file[5] == 2;
            let number = |at: usize, bytes: usize| {
                let mut taken = file[at..at + bytes].to_vec();
                if !big_endian {
                    taken.reverse();
                }
                taken.iter().fold(0_u64, |all, byte| all << 8 | u64::from(*byte))
            };
            let (word, entry_at, size_at) = if wide { (8, 24, 64 + 32) } else { (4, 24, 52 + 16) };
            assert_eq!(&file[..4], b"\x7fELF", "{architecture}");
            let entry = number(entry_at, word) - 0x1_0000;
            assert_eq!(number(size_at, word), file.len() as u64, "{architecture}");
            assert_eq!(entry, if wide { 120 } else { 84 }, "{architecture}");
            assert!(entry < file.len() as u64, "{architecture}");
        }
        assert_eq!(executable("vax"), None);
    }

    #[test]
    fn record_changes_with_kernel_engine_or_security_module() {
        let facts = test_survey().facts;
        let before = record(&facts, "20.10.24");
        assert_eq!(before, record(&facts.clone(), "20.10.24"));
        assert!(!before.contains('\n'));
        assert_ne!(before, record(&facts, "28.0.1"));
        let mut other = facts.clone();
        other.kernel = "6.2".to_string();
        assert_ne!(before, record(&other, "20.10.24"));
        other = facts.clone();
        other.apparmor = true;
        assert_ne!(before, record(&other, "20.10.24"));
        other = facts;
        other.selinux = Some("enforcing".to_string());
        assert_ne!(before, record(&other, "20.10.24"));
    }

    #[test]
    fn only_discarded_memory_limits_are_reported() {
        let swap = "Your kernel does not support swap limit capabilities or the cgroup is not mounted. Memory limited without swap.";
        let memory = "Your kernel does not support memory limit capabilities or the cgroup is not mounted. Limitation discarded.";
        assert!(notices(vec![swap.to_string()]).is_empty());
        assert!(notices(vec![memory.to_string()])[0].contains("no effect"));
    }
}
