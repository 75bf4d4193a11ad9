//! Runs *keepers*: containers that do nothing but use an image.
//!
//! `docker system prune --all` removes every stopped container, and then every image without a
//! container. No label exempts an image, so only a running container protects it. An image may have
//! no program that waits, so a keeper runs one of its own, and nothing of the image.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;
use sha2::{Digest, Sha256};

use super::containers::UploadedFile;
use super::image_name::ImageName;
use crate::error::{EngineError, unless_missing};
use crate::models;
use crate::state::labels;
use crate::state::observation::ObservedContainer;
use crate::transport::connection::Engine;

const PROGRAM: &str = "hoist-keeper";

/// A kind of processor, and its instructions for waiting until the process is killed.
struct Machine {
    /// The name in `uname -m`.
    name: &'static str,
    /// The number in ELF files.
    number: u16,
    instructions: &'static [&'static [u8]],
}

const MACHINES: [Machine; 2] = [
    Machine {
        name: "x86_64",
        number: 62,
        instructions: &[
            &[0xb8, 34, 0, 0, 0], // mov eax, 34 (pause)
            &[0x0f, 0x05],        // syscall
            &[0xeb, 0xf7],        // jmp to the start
        ],
    },
    Machine {
        name: "aarch64",
        number: 183,
        instructions: &[
            &0xd280_0000_u32.to_le_bytes(), // mov x0, 0 (no files)
            &0xd280_0001_u32.to_le_bytes(), // mov x1, 0
            &0xd280_0002_u32.to_le_bytes(), // mov x2, 0 (no time limit)
            &0xd280_0003_u32.to_le_bytes(), // mov x3, 0
            &0xd280_0928_u32.to_le_bytes(), // mov x8, 73 (ppoll)
            &0xd400_0001_u32.to_le_bytes(), // svc 0
            &0x17ff_fffa_u32.to_le_bytes(), // b to the start
        ],
    },
];

/// Returns whether hosts with this architecture, such as `x86_64`, can have keepers.
pub fn is_supported(architecture: &str) -> bool {
    MACHINES.iter().any(|machine| machine.name == architecture)
}

/// Returns the image that a container protects; `None` unless it is a running keeper.
pub fn kept_by(container: &ObservedContainer) -> Option<ImageName> {
    let image = container.labels.get(labels::KEEPS_IMAGE)?;
    container.is_running().then(|| ImageName::parse(image))
}

impl Engine {
    /// Runs a keeper for each of these images that the engine has, and removes all other keepers.
    pub async fn keep_images(&self, images: &BTreeSet<ImageName>, architecture: &str) -> Result<(), EngineError> {
        let mut unkept = images.clone();
        let mut surplus = self.containers(&[labels::KEEPS_IMAGE]).await?;
        surplus.retain(|keeper| !kept_by(keeper).is_some_and(|image| unkept.remove(&image)));
        // The image may declare volumes.
        let remove =
            async |keeper: &ObservedContainer| unless_missing(self.remove_container(&keeper.id, true, true).await);
        try_join_all(surplus.iter().map(remove)).await?;
        if let Some(machine) = MACHINES.iter().find(|machine| machine.name == architecture) {
            try_join_all(unkept.iter().map(|image| self.start_keeper(image, machine))).await?;
        }
        Ok(())
    }

    async fn start_keeper(&self, image: &ImageName, machine: &Machine) -> Result<(), EngineError> {
        let name = format!("{PROGRAM}-{}", hex::encode(&Sha256::digest(image.as_str())[..6]));
        match self.create_container(&name, None, container(image)).await {
            // The engine lacks the image, or another command is starting this keeper.
            Err(error) if error.is_not_found() || error.is_conflict() => return Ok(()),
            created => created?,
        };
        let file = UploadedFile {
            path: PROGRAM.to_owned(),
            content: program(machine),
            mode: 0o555,
            user: 0,
            group: 0,
        };
        self.upload(&name, "/", &[file]).await?;
        self.start_container(&name).await
    }
}

fn container(image: &ImageName) -> models::ContainerCreateBody {
    let one = |word: &str| Some(vec![word.to_owned()]);
    models::ContainerCreateBody {
        image: Some(image.to_string()),
        entrypoint: one(&format!("/{PROGRAM}")),
        user: Some("65534:65534".to_owned()),
        working_dir: Some("/".to_owned()),
        stop_signal: Some("SIGKILL".to_owned()),
        healthcheck: Some(models::HealthConfig {
            test: one("NONE"),
            ..Default::default()
        }),
        labels: Some([(labels::KEEPS_IMAGE.to_owned(), image.to_string())].into()),
        host_config: Some(models::HostConfig {
            network_mode: Some("none".to_owned()),
            cap_drop: one("ALL"),
            restart_policy: Some(models::RestartPolicy {
                name: Some(models::RestartPolicyNameEnum::ALWAYS),
                maximum_retry_count: None,
            }),
            log_config: Some(models::HostConfigLogConfig {
                typ: Some("none".to_owned()),
                config: None,
            }),
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// Returns a static program: the header of an ELF file, that of its only segment, and the
/// instructions (System V ABI, "ELF Header" and "Program Header").
fn program(machine: &Machine) -> Vec<u8> {
    const ADDRESS: u64 = 0x40_0000;
    const FILE_HEADER: u64 = 64;
    const SEGMENT_HEADER: u64 = 56;
    let code = machine.instructions.concat();
    let size = FILE_HEADER + SEGMENT_HEADER + code.len() as u64;
    // Each is a value and its number of bytes.
    let fields: [(u64, usize); 21] = [
        (2, 2), // an executable
        (machine.number.into(), 2),
        (1, 4),                                      // version
        (ADDRESS + FILE_HEADER + SEGMENT_HEADER, 8), // entry
        (FILE_HEADER, 8),                            // offset of the segments
        (0, 8),                                      // offset of the sections
        (0, 4),                                      // flags
        (FILE_HEADER, 2),
        (SEGMENT_HEADER, 2),
        (1, 2), // one segment
        (0, 2), // no sections
        (0, 2),
        (0, 2),
        (1, 4), // the segment is loaded
        (5, 4), // to read and execute
        (0, 8), // from the start of the file
        (ADDRESS, 8),
        (ADDRESS, 8),
        (size, 8),
        (size, 8),
        (0x1_0000, 8), // aligned to the largest page
    ];
    // 64 bits, little-endian, version 1.
    let mut file = b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0".to_vec();
    for (value, bytes) in fields {
        file.extend(&value.to_le_bytes()[..bytes]);
    }
    file.extend(code);
    file
}
