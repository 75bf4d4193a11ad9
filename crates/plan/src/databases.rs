//! Knows the images of databases, by their names and by the variables that they set.

pub mod postgres;

use crate::data::{self, DataSource};
use crate::plan_builder::PlanBuilder;
use crate::running_service::RunningService;
use hoist_compose::model::{Mount, Project, Service};
use hoist_compose::normal_path;
use hoist_engine::Observation;

/// A server that must be the only one on its files.
#[derive(Debug, PartialEq, Eq)]
pub struct Database {
    pub name: &'static str,
    /// The last parts of the names of its images, separated by spaces.
    images: &'static str,
    /// Variables that only its images set, and those that are built from them.
    markers: &'static str,
    /// Where its usual image keeps the data.
    folder: &'static str,
    /// That image has no `VOLUME` there.
    lacks_volume: bool,
    /// Variables that its image reads only when it finds no data.
    passwords: &'static str,
}

const fn database(name: &'static str, images: &'static str, folder: &'static str) -> Database {
    Database {
        name,
        images,
        markers: "",
        folder,
        lacks_volume: false,
        passwords: "",
    }
}

const POSTGRESQL: &str = "PostgreSQL";

const KNOWN: &[Database] = &[
    Database {
        markers: "PG_MAJOR PGDATA",
        passwords: "POSTGRES_PASSWORD POSTGRESQL_PASSWORD",
        ..database(
            POSTGRESQL,
            "postgres postgresql postgis pgvector timescaledb timescaledb-ha pgautoupgrade",
            "/var/lib/postgresql",
        )
    },
    Database {
        markers: "MARIADB_VERSION",
        passwords: "MARIADB_ROOT_PASSWORD MARIADB_PASSWORD MYSQL_ROOT_PASSWORD MYSQL_PASSWORD",
        ..database("MariaDB", "mariadb", "/var/lib/mysql")
    },
    Database {
        markers: "MYSQL_MAJOR",
        passwords: "MYSQL_ROOT_PASSWORD MYSQL_PASSWORD",
        ..database("MySQL", "mysql mysql-server percona percona-server", "/var/lib/mysql")
    },
    Database {
        markers: "MONGO_MAJOR MONGO_VERSION",
        passwords: "MONGO_INITDB_ROOT_PASSWORD MONGODB_INITDB_ROOT_PASSWORD",
        ..database("MongoDB", "mongo mongodb mongodb-community-server", "/data/db")
    },
    Database {
        markers: "REDIS_VERSION REDIS_DOWNLOAD_URL VALKEY_VERSION",
        ..database("Redis", "redis redis-stack-server valkey keydb", "/data")
    },
    Database {
        markers: "MSSQL_RPC_PORT",
        lacks_volume: true,
        passwords: "MSSQL_SA_PASSWORD SA_PASSWORD",
        ..database("SQL Server", "mssql/server azure-sql-edge", "/var/opt/mssql")
    },
    Database {
        lacks_volume: true,
        ..database("Elasticsearch", "elasticsearch", "/usr/share/elasticsearch/data")
    },
    Database {
        lacks_volume: true,
        passwords: "OPENSEARCH_INITIAL_ADMIN_PASSWORD",
        ..database("OpenSearch", "opensearch", "/usr/share/opensearch/data")
    },
    Database {
        lacks_volume: true,
        passwords: "COCKROACH_PASSWORD",
        ..database("CockroachDB", "cockroach", "/cockroach/cockroach-data")
    },
    Database {
        markers: "CLICKHOUSE_CONFIG",
        ..database("ClickHouse", "clickhouse clickhouse-server", "/var/lib/clickhouse")
    },
    Database {
        markers: "CASSANDRA_VERSION",
        ..database("Cassandra", "cassandra", "/var/lib/cassandra")
    },
    Database {
        markers: "INFLUXDB_VERSION",
        passwords: "DOCKER_INFLUXDB_INIT_PASSWORD INFLUXDB_ADMIN_PASSWORD",
        ..database("InfluxDB", "influxdb", "/var/lib/influxdb2")
    },
    Database {
        markers: "NEO4J_EDITION",
        passwords: "NEO4J_AUTH",
        ..database("Neo4j", "neo4j", "/data")
    },
];

/// Other images of servers that only services use. Each has its kind.
const STORES: [(&str, &str); 3] = [
    ("database", "couchdb etcd pgbouncer scylla zookeeper cp-zookeeper"),
    ("cache", "memcached dragonfly redis-stack"),
    (
        "broker",
        "rabbitmq kafka cp-kafka redpanda nats activemq activemq-classic activemq-artemis beanstalkd",
    ),
];

/// Returns `database`, `cache` or `broker` if the name of an image stands for such a store.
pub(crate) fn kind_of_store(image: &str) -> Option<&'static str> {
    let other = STORES.iter().find(|(_, names)| is_one_of(image, names));
    other.map(|(kind, _)| *kind).or(by_name(image).map(|_| "database"))
}

pub(crate) fn is_store(service: &Service) -> bool {
    service.image.as_deref().and_then(kind_of_store).is_some()
}

/// Returns the database that the name of an image stands for.
pub(crate) fn by_name(image: &str) -> Option<&'static Database> {
    KNOWN.iter().find(|database| is_one_of(image, database.images))
}

/// Returns whether the repository of an image ends with one of these names, which spaces separate.
pub(crate) fn is_one_of(image: &str, names: &str) -> bool {
    let (repository, _) = split_tag(image);
    names.split(' ').any(|name| {
        let before = repository.strip_suffix(name);
        before.is_some_and(|before| before.is_empty() || before.ends_with('/'))
    })
}

/// Returns the repository and the tag of an image; the tag is empty if the name has none.
fn split_tag(image: &str) -> (&str, &str) {
    let name = image.split_once('@').map_or(image, |(name, _)| name);
    match name.rsplit_once(':') {
        Some((repository, tag)) if !tag.contains('/') => (repository, tag),
        _ => (name, ""),
    }
}

/// Returns the database that a service runs. A job only borrows such an image for its client programs.
pub fn of(project: &Project, service: &Service, observed: &Observation) -> Option<&'static Database> {
    if data::implicit::ends(project, service) {
        return None;
    }
    let by_marker = || {
        let variables = &observed.image_settings.get(&service.name)?.variables;
        let is_set = |marker: &str| variables.contains_key(marker);
        KNOWN.iter().find(|database| database.markers.split(' ').any(is_set))
    };
    service.image.as_deref().and_then(by_name).or_else(by_marker)
}

/// Returns the folder in which a database would keep its data in the container itself, which Swarm never restarts.
pub(crate) fn folder_without_volume(service: &Service, observed: &Observation) -> Option<String> {
    let database = by_name(service.image.as_deref()?).filter(|database| database.lacks_volume)?;
    let has_volumes = (observed.image_settings.get(&service.name)).is_some_and(|image| !image.volumes.is_empty());
    let is_mounted = service.mounts.iter().any(|mount| overlaps(mount, database.folder));
    (!has_volumes && !is_mounted).then(|| database.folder.to_owned())
}

fn overlaps(mount: &Mount, folder: &str) -> bool {
    data::contains(&mount.target, folder) || data::contains(folder, &mount.target)
}

impl Database {
    /// Returns the writable mounts of a service that have the files of this database.
    pub(crate) fn mounts<'a>(
        &self,
        project: &Project,
        service: &'a Service,
        observed: &Observation,
    ) -> Vec<(DataSource, &'a Mount)> {
        let mut folders = vec![self.folder.to_owned()];
        folders.extend(variable(service, observed, "PGDATA").map(normal_path));
        let image = observed.image_settings.get(&service.name);
        folders.extend(image.iter().flat_map(|image| image.volumes.iter().cloned()));
        let writable = service.mounts.iter().filter(|mount| !mount.read_only);
        let all: Vec<(DataSource, &Mount)> = writable
            .filter_map(|mount| Some((crate::backups::source_of(project, mount)?, mount)))
            .collect();
        let mut found = all.clone();
        found.retain(|(_, mount)| folders.iter().any(|folder| overlaps(mount, folder)));
        // Other vendors choose other folders. An image that is only built from a known one may be no server at all.
        if found.is_empty() && service.image.as_deref().and_then(by_name).is_some() {
            found = all.into_iter().filter(|(source, _)| !source.is_path()).collect();
        }
        found
    }
}

/// Returns a variable of the replicas: that of the file, or else that of the image.
fn variable<'a>(service: &'a Service, observed: &'a Observation, name: &str) -> Option<&'a str> {
    let of_image = || observed.image_settings.get(&service.name)?.variables.get(name);
    let of_file = service.environment.get(name).and_then(Option::as_ref);
    of_file.or_else(of_image).map(String::as_str)
}

/// Adds a note for each password that changes in the file, but not in the database.
pub(crate) fn note_passwords(builder: &mut PlanBuilder<'_>, service: &Service) {
    let (project, observed) = (builder.project(), builder.observed());
    let Some(database) = of(project, service, observed) else {
        return;
    };
    let mounts = database.mounts(project, service, observed);
    let has_data = mounts.iter().any(|(source, _)| !data::starts_new(builder, source));
    if !has_data || !builder.is_replaced(&service.name) || !builder.intent().redefines(project, service, observed) {
        return;
    }
    let before = RunningService::of(observed, &service.name).environment();
    for name in database.passwords.split_whitespace() {
        let Some(Some(value)) = service.environment.get(name) else {
            continue;
        };
        let entry = format!("{name}={value}");
        if !before.contains(&entry) && !before.contains(&crate::preflight::placeholders::escaped(&entry)) {
            let message = format!(
                "the new `{name}` of service `{}` has no effect: {} reads it only when it has no data yet; change the \
                 password in the database itself",
                service.name, database.name
            );
            builder.note(message, Some(format!("services.{}.environment.{name}", service.name)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::by_name;

    #[test]
    fn database_is_known_by_the_last_part_of_its_name() {
        for (image, expected) in [
            ("postgres", Some("PostgreSQL")),
            ("localhost:5000/postgres:17-alpine@sha256:0", Some("PostgreSQL")),
            ("example.org/mssql/server:2022-latest", Some("SQL Server")),
            ("bitnami/mariadb:11", Some("MariaDB")),
            ("postgres:5000/app", None),
            ("example.org/server", None),
            ("postgres-exporter", None),
            ("my-redis", None),
        ] {
            assert_eq!(by_name(image).map(|database| database.name), expected, "{image}");
        }
    }
}
