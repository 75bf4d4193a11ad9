//! The Compose file of one service with data, its images, and the edits that people make to it.

use std::sync::LazyLock;

use hoist_simulated_engine::Snapshot;
use serde_json::json;

use crate::seeds::aged_pool::{label_as_bootstrapped, prepare};
use crate::seeds::files::{File, HOSTS};

const APP_DATA: &str = "/data";
const POSTGRES_DATA: &str = "/var/lib/postgresql/data";
/// Each image has this many minor versions.
const VERSIONS: u32 = 8;

/// A pool whose registry has the images of the files.
pub static POOL: LazyLock<Snapshot> = LazyLock::new(|| {
    prepare(&Snapshot::of_new_cluster(&HOSTS), async |pool| {
        label_as_bootstrapped(pool).await;
        pool.with(|state| {
            for minor in 0..VERSIONS {
                let app = json!({"Cmd": ["serve"], "Volumes": {APP_DATA: {}}});
                state.push_image(&format!("app:2.{minor}"), app);
                for major in [16, 17] {
                    let variables = [format!("PG_MAJOR={major}"), format!("PGDATA={POSTGRES_DATA}")];
                    let postgres = json!({"Cmd": ["postgres"], "Env": variables, "Volumes": {POSTGRES_DATA: {}}});
                    state.push_image(&format!("postgres:{major}.{minor}"), postgres);
                }
            }
        });
    })
});

/// Where the service keeps its data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Storage {
    Named,
    /// `volumes: [/data]`.
    Anonymous,
    /// The image's `VOLUME`.
    OfImage,
    /// `./uploads`.
    Folder,
    /// It has no data yet.
    Nowhere,
}

impl Storage {
    pub fn of(seed: u64) -> Storage {
        let all = [Self::Named, Self::Anonymous, Self::OfImage, Self::Folder, Self::Nowhere];
        all[usize::try_from(seed).unwrap() % all.len()]
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Edit {
    Variable,
    /// The next minor version.
    Image,
    /// The next major version of PostgreSQL.
    MajorVersion,
    StoreIn(Storage),
    ServiceName,
    ProjectName,
    /// From a Swarm service to containers, or back.
    Runtime,
    Replicas(u64),
    /// The key of the named volume.
    Key,
    /// A new key, with the `name` that the volume has.
    KeyWithName,
    /// Its `name`.
    VolumeName,
    Label,
    /// It becomes a folder of an NFS server.
    Driver,
}

/// A version of the file. Each number counts the edits of one attribute, so no value comes back.
#[derive(Debug, Clone, Copy)]
pub struct ComposeFile {
    pub storage: Storage,
    pub is_database: bool,
    pub as_containers: bool,
    pub replicas: u64,
    pub on_nfs: bool,
    /// The volume stays anonymous, as it does on a pool of version 0.2.0.
    pub is_shared: bool,
    pub major: u32,
    pub minor: u32,
    pub variable: u32,
    pub service: u32,
    pub project: u32,
    pub key: u32,
    /// The number of the key whose default name the volume has as its `name`.
    pub volume_name: Option<u32>,
    pub label: u32,
}

impl ComposeFile {
    pub const fn with(storage: Storage) -> ComposeFile {
        ComposeFile {
            storage,
            is_database: false,
            as_containers: false,
            replicas: 1,
            on_nfs: false,
            is_shared: false,
            major: 16,
            minor: 0,
            variable: 0,
            service: 0,
            project: 0,
            key: 0,
            volume_name: None,
            label: 0,
        }
    }

    pub fn after(mut self, edit: Edit) -> ComposeFile {
        match edit {
            Edit::Variable => self.variable += 1,
            Edit::Image => self.minor = (self.minor + 1) % VERSIONS,
            Edit::MajorVersion => self.major += 1,
            Edit::StoreIn(storage) => self.storage = storage,
            Edit::ServiceName => self.service += 1,
            Edit::ProjectName => self.project += 1,
            Edit::Runtime => self.as_containers = !self.as_containers,
            Edit::Replicas(replicas) => self.replicas = replicas,
            Edit::Key => self.key += 1,
            Edit::KeyWithName => {
                self.volume_name = Some(self.volume_name.unwrap_or(self.key));
                self.key += 1;
            }
            Edit::VolumeName => self.volume_name = Some(self.volume_name.unwrap_or(self.key) + 100),
            Edit::Label => self.label += 1,
            Edit::Driver => self.on_nfs = true,
        }
        self
    }

    pub fn project(self) -> String {
        numbered("shop", self.project)
    }

    pub fn service(self) -> String {
        numbered("db", self.service)
    }

    /// Returns the folder of the data in a replica.
    pub fn target(self) -> &'static str {
        if self.is_database { POSTGRES_DATA } else { APP_DATA }
    }

    pub fn text(self) -> String {
        let image = match self.storage {
            _ if self.is_database => format!("postgres:{}.{}", self.major, self.minor),
            Storage::OfImage => format!("app:2.{}", self.minor),
            _ => format!("app:1.{}", self.minor),
        };
        let mut service = json!({
            "image": image,
            "environment": {"RELEASE": self.variable},
            "restart": "unless-stopped",
            // Long enough for a successor to start meanwhile, if nothing holds it back.
            "stop_grace_period": "3s",
            "deploy": {"replicas": self.replicas},
        });
        if self.as_containers {
            service["x-runtime"] = json!("container");
        }
        let target = self.target();
        let mut volumes = json!({});
        match self.storage {
            _ if self.is_shared => service["volumes"] = json!([{"type": "volume", "target": target, "x-shared": true}]),
            Storage::Named => {
                let key = numbered("data", self.key);
                service["volumes"] = json!([format!("{key}:{target}")]);
                volumes[key] = self.volume();
            }
            Storage::Anonymous => service["volumes"] = json!([target]),
            Storage::Folder => service["volumes"] = json!([format!("./uploads:{target}")]),
            Storage::OfImage | Storage::Nowhere => {}
        }
        let hosts = File::Services("").text();
        format!("{hosts}services: {{{}: {service}}}\nvolumes: {volumes}", self.service())
    }

    fn volume(self) -> serde_json::Value {
        let mut volume = json!({"labels": {"team": numbered("team", self.label)}});
        if let Some(number) = self.volume_name {
            volume["name"] = json!(numbered("shop_data", number));
        }
        if self.on_nfs {
            volume["driver_opts"] = json!({"type": "nfs", "o": "addr=192.0.2.9", "device": ":/rows"});
        }
        volume
    }
}

fn numbered(name: &str, number: u32) -> String {
    if number == 0 {
        name.to_owned()
    } else {
        format!("{name}{number}")
    }
}
