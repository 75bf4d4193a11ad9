use crate::testing::{errors, loaded, warnings};

#[test]
fn undefined_references_are_errors() {
    let text = "services:
  web:
    image: x
    depends_on: [dbb, web]
    networks: [frnt]
    secrets: [s]
    configs: [c]
    volumes: [\"v1:/y\"]
    ipc: service:cache
  db:
    image: y
networks: {front: }
";
    let expected = [
        "4:18 no service `dbb` [did you mean `db`?]",
        "4:23 the service `web` depends on itself",
        "5:16 the network `frnt` is not defined [did you mean `front`?]",
        "6:15 the secret `s` is not defined [define it under the top-level `secrets:`]",
        "7:15 the config `c` is not defined [define it under the top-level `configs:`]",
        "8:15 the volume `v1` is not defined [write `./v1` for a folder, or define a volume under the top-level `volumes:`]",
        "9:10 no service `cache` [use one of `web`, `db`]",
    ];
    assert_eq!(errors(text), expected);
}

#[test]
fn dependency_cycle_is_reported_with_its_path() {
    let text = "services:\n  a: {image: x, depends_on: [b]}\n  b: {image: x, depends_on: [c]}\n  c: {image: x, depends_on: [a]}\n";
    let expected = ["4:30 dependency cycle: a → b → c → a"];
    assert_eq!(errors(text), expected);
    let text = "services:\n  a: {image: x, network_mode: 'service:b'}\n  b: {image: x, depends_on: [a]}\n";
    let expected = ["3:30 dependency cycle: a → b → a"];
    assert_eq!(errors(text), expected);
}

#[test]
fn shared_dependency_is_not_a_cycle() {
    let text = "services:\n  a: {image: x, depends_on: [b, c]}\n  b: {image: x, depends_on: [d]}\n  c: {image: x, depends_on: [d]}\n  d: {image: x}\n";
    assert_eq!(loaded(text).project.services.len(), 4);
}

#[test]
fn service_requires_valid_name_and_image_or_build() {
    let text = "services:\n  a: {}\n  b c: {image: x}\n";
    let expected = [
        "2:3 the service `a` has neither `image` nor `build` [set `image` or `build`]",
        "3:3 invalid name `b c` in `services`: use letters, digits, `.`, `_` and `-`",
    ];
    assert_eq!(errors(text), expected);
    assert!(loaded("services: {}\n").project.services.is_empty());
}

#[test]
fn container_name_allows_only_one_container() {
    let text = "services:
  a: {image: x, container_name: nn, scale: 2}
  b: {image: x, container_name: nn, deploy: {replicas: 2}, scale: 3}
";
    let expected = [
        "2:33 `container_name` allows only one replica, not 2: container names are unique [remove `container_name`]",
        "3:33 `container_name` allows only one replica, not 3: container names are unique [remove `container_name`]",
        "3:33 container name \"nn\" is already in use by the service `a`",
        "3:67 `scale` is 3, but `deploy.replicas` is 2 [set only `deploy.replicas`]",
    ];
    assert_eq!(errors(text), expected);
}

#[test]
fn contradicting_memory_limits_are_an_error() {
    let text = "services:\n  a: {image: x, mem_limit: 1g, deploy: {resources: {limits: {memory: 2g}}}}\n";
    let expected = [
        "2:28 `mem_limit` and `deploy.resources.limits.memory` have different values [set only `deploy.resources.limits.memory`]",
    ];
    assert_eq!(errors(text), expected);
}

#[test]
fn mutually_exclusive_attributes_are_errors() {
    let text = "services:
  a: {image: x, network_mode: host, networks: [n]}
volumes: {n: {external: true, driver: x}}
networks: {n: }
secrets: {t: {}}
configs: {c: {file: a, content: b}}
";
    let expected = [
        "2:31 `network_mode` and `networks` are mutually exclusive",
        "3:31 the external volume `n` cannot have `driver`: it exists already",
        "5:11 the secret `t` has no source [set one of `file`, `environment` and `external`]",
        "6:24 the config `c` has both `file` and `content`",
    ];
    assert_eq!(errors(text), expected);
}

#[test]
fn invalid_ports_and_mounts_are_errors() {
    let text = "services:
  web:
    image: x
    ports: [\"99999:80\", \"abc\", {target: 0}, {target: 80, published: \"8-7\", host_ip: me}]
    volumes: [\"aa:bb:cc:dd\", \"aa::b\", {type: bind, target: /q}]
    tmpfs: [/run, /run, \"/x:size=huge\"]
";
    let hint = "[write `[[IP:]PUBLISHED:]TARGET[/PROTOCOL]`]";
    let mount = "[write `[SOURCE:]TARGET[:OPTIONS]`]";
    let expected = [
        format!("4:13 invalid port `99999:80`: port numbers must be from 0 to 65535 {hint}"),
        format!("4:25 invalid port `abc`: `abc` is not a port number {hint}"),
        "4:41 `target` must be from 1 to 65535, not 0".to_owned(),
        "4:85 `me` is not an IP address".to_owned(),
        format!("5:15 invalid volume `aa:bb:cc:dd`: too many colons {mount}"),
        format!("5:30 invalid volume `aa::b`: empty section between colons {mount}"),
        "5:39 a mount of type `bind` needs `source`, a path on the host".to_owned(),
        "6:25 `size` must be a size such as `64m`, not `huge`".to_owned(),
    ];
    assert_eq!(errors(text), expected);
}

#[test]
fn invalid_service_values_are_errors() {
    let text = "services:
  a: {image: x, command: \"a 'b\", restart: sometimes, pull_policy: alwys, healthcheck: {test: [curl]}}
  b: {image: x, extra_hosts: [nobody], devices: ['a:b:c:d'], labels: ['=x'], deploy: {replicas: -1}}
";
    let expected = [
        "2:26 `command` has an unmatched quote or parenthesis",
        "2:43 `restart` cannot be `sometimes` [use one of `no`, `always`, `unless-stopped`, `on-failure`, `on-failure:3`]",
        "2:67 `pull_policy` cannot be `alwys`: it must be one of `always`, `never`, `missing`, `build`, `refresh`, `daily`, `weekly`, or an interval such as `every_12h`",
        "2:95 a list in `test` must begin with `CMD`, `CMD-SHELL` or `NONE`, not `curl` [use a string to run the command in a shell]",
        "3:31 `nobody` in `extra_hosts` has no address: write `HOST=ADDRESS`",
        "3:50 invalid device `a:b:c:d`: use `SOURCE[:TARGET[:PERMISSIONS]]`",
        "3:97 `replicas` must be 0 or more, not -1",
    ];
    assert_eq!(errors(text), expected);
}

#[test]
fn constraint_without_matching_group_label_causes_warning() {
    let text = "services:
  a:
    image: x
    deploy:
      placement:
        constraints: [node.labels.tier == web, node.labels.disk==ssd, node.labels.disk == hdd, node.role != manager,
          node.labels.dev.hoist.host == g-1]
x-hosts: {g: {local: {}, labels: {disk: ssd}}}
x-pool: {managers: 2}
";
    let expected = [
        "6:23 no group of `x-hosts` has the label `tier` [set it in `labels` of a group, or on a single host with `hoist hosts label`]",
        "6:71 no group of `x-hosts` has the label `disk` with the value `hdd` [set it in `labels` of a group, or on a single host with `hoist hosts label`]",
        "9:20 a cluster with 2 managers tolerates no more failures than one with 1",
    ];
    assert_eq!(warnings(text), expected);
    let text =
        "services: {a: {image: x, deploy: {placement: {constraints: ['node.role = x']}}}}\nx-hosts: {g: {local: {}}}\n";
    let expected = [
        "1:61 invalid placement constraint `node.role = x` [write `node.labels.KEY == VALUE` or `node.labels.KEY != VALUE`]",
    ];
    assert_eq!(errors(text), expected);
}
