//! Tells by its path that an anonymous volume holds no data: temporary files, a cache, installed dependencies or the
//! output of a build. Developers mount these so that a bind mount of their sources does not hide them.

/// Nothing in a folder with one of these names is data.
const TREES: &str = "tmp temp .tmp cache caches .cache __pycache__ node_modules bower_components site-packages \
    .venv venv .npm .yarn .pnpm-store .m2 .gradle .next .nuxt .angular .svelte-kit .turbo .parcel-cache";
/// These names are too common to decide about the folders below them.
const FOLDERS: &str = "vendor bundle .bundle deps _build build dist target bin obj";
/// Sockets and files with process ids.
const RUNTIME_STATE: [&str; 3] = ["/run", "/var/run", "/var/lock"];

/// Returns whether a volume at this path of a container can come fresh from each image.
pub fn is_disposable(path: &str) -> bool {
    let names: Vec<&str> = path.split('/').filter(|name| !name.is_empty()).collect();
    let is_among = |list: &str, name: &str| list.split(' ').any(|listed| listed == name);
    names.iter().any(|name| is_among(TREES, name))
        || names.last().is_some_and(|name| is_among(FOLDERS, name))
        || RUNTIME_STATE.iter().any(|tree| super::contains(tree, path))
}

#[cfg(test)]
mod tests {
    use super::is_disposable;

    #[test]
    fn only_caches_and_dependencies_are_disposable() {
        let disposable = "/tmp /project/node_modules /usr/src/app/node_modules/ /var/cache/nginx /app/.venv \
            /var/www/html/vendor /usr/local/bundle /code/target /var/run/mysqld";
        for path in disposable.split(' ') {
            assert!(is_disposable(path), "{path}");
        }
        let data = "/data /data/db /var/lib/postgresql/data /var/lib/mysql /var/www/html /app/uploads /templates \
            /srv/vendor/invoices /build/data /runs /";
        for path in data.split(' ') {
            assert!(!is_disposable(path), "{path}");
        }
    }
}
