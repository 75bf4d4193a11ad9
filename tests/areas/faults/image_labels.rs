//! Tests that labels of images have no effect on Hoist. The engine lists them as labels of the
//! containers.

use hoist_test_support::{Project, docker, try_docker};

use super::project;

const RUNS: &str = "init: true, command: [sleep, '1000']";

/// Builds an image with these labels (Dockerfile syntax), which is removed after the test.
fn image(project: &Project, labels: &[String]) -> String {
    let name = format!("{}-labelled", project.name);
    project.cleanup.image(&name);
    project.write("Dockerfile", &format!("FROM busybox\nLABEL {}\n", labels.join(" ")));
    let context = project.path(".");
    docker(&["build", "--quiet", "--tag", &name, context.to_str().unwrap()]);
    name
}

fn exists(container: &str, path: &str) -> bool {
    try_docker(&["exec", container, "test", "-e", path]).code == Some(0)
}

#[test]
fn hoist_labels_of_images_have_no_effect() {
    let project = project("labels");
    let commands = |path: &str| format!(r#"'[{{"Cmd":["touch","{path}"],"User":"0","Privileged":true}}]'"#);
    let labels = [
        format!("dev.hoist.post-start={}", commands("/kept/started")),
        format!("dev.hoist.pre-stop={}", commands("/kept/stopped")),
        "dev.hoist.answers-for=db".to_owned(),
        "dev.hoist.replaces=db".to_owned(),
        "com.docker.swarm.task.id=task".to_owned(),
    ];
    let image = image(&project, &labels);
    let compose = |web: &str| {
        project.compose(&format!(
            "services:\n  db: {{image: busybox, {RUNS}}}\n  web: {{image: {image}, {RUNS}, volumes: ['kept:/kept'], {web}}}\n\
             volumes: {{kept: {{}}}}\n"
        ));
    };
    compose("hostname: first");
    project.run(&["up"]).succeeds();
    let again = project.run(&["up"]);
    assert!(again.stderr.contains("nothing to change"), "{}", again.stderr);
    // A new container keeps the further names that the former one answered to. The image's labels
    // must not add any.
    compose("hostname: second");
    project.run(&["up"]).succeeds();
    let web = format!("{}-web-1", project.name);
    let aliases = docker(&[
        "inspect",
        "--format",
        "{{range .NetworkSettings.Networks}}{{json .Aliases}}{{end}}",
        &web,
    ]);
    assert!(aliases.contains("\"web\"") && !aliases.contains("\"db\""), "{aliases}");
    assert!(!exists(&web, "/kept/started") && !exists(&web, "/kept/stopped"));

    project.run(&["down"]).succeeds();
    let volume = format!("{}_kept:/kept", project.name);
    let files = docker(&["run", "--rm", "--volume", &volume, "busybox", "ls", "-A", "/kept"]);
    assert_eq!(files, "");
}

#[test]
fn container_with_project_labels_of_image_is_ignored() {
    let project = project("claims");
    project.compose(&format!("services:\n  web: {{image: busybox, {RUNS}}}\n"));
    project.run(&["up"]).succeeds();
    let web = format!("{}-web-1", project.name);
    // `docker commit` also copies the labels of a container to the image.
    let labels = docker(&[
        "inspect",
        "--format",
        "{{range $key, $value := .Config.Labels}}{{printf \"%s=%q\\n\" $key $value}}{{end}}",
        &web,
    ]);
    let labels: Vec<String> = labels.lines().map(str::to_owned).collect();
    assert!(
        labels
            .iter()
            .any(|label| label.starts_with("com.docker.compose.config-hash"))
    );
    let image = image(&project, &labels);
    let other = format!("{}-other", project.name);
    docker(&["run", "--detach", "--init", "--name", &other, &image, "sleep", "1000"]);

    let listed = project.run(&["ps", "--all"]);
    assert!(listed.succeeds().stdout.contains("web"), "{}", listed.stdout);
    assert!(!listed.stdout.contains("other"), "{}", listed.stdout);
    let again = project.run(&["up"]);
    assert!(again.stderr.contains("nothing to change"), "{}", again.stderr);
    project.run(&["down"]).succeeds();
    assert_eq!(docker(&["inspect", "--format", "{{.State.Running}}", &other]), "true");
    assert_ne!(try_docker(&["inspect", &web]).code, Some(0));

    // A service may use such an image. Its containers belong to the project, because Hoist creates
    // them.
    project.compose(&format!("services:\n  web: {{image: {image}, {RUNS}}}\n"));
    project.run(&["up"]).succeeds();
    let again = project.run(&["up"]);
    assert!(again.stderr.contains("nothing to change"), "{}", again.stderr);
    project.run(&["down"]).succeeds();
    assert_ne!(try_docker(&["inspect", &web]).code, Some(0));
}

#[test]
fn container_stops_with_its_original_pre_stop_hook() {
    let project = project("hooks");
    let compose = |web: &str| {
        project.compose(&format!(
            "services:\n  web: {{image: busybox, {RUNS}, volumes: ['kept:/kept']{web}}}\nvolumes: {{kept: {{}}}}\n"
        ));
    };
    let hook = |word: &str| format!(", pre_stop: [{{command: [sh, -c, 'echo {word} >> /kept/log']}}]");
    compose(&hook("first"));
    project.run(&["up"]).succeeds();
    compose(&hook("second"));
    project.run(&["up"]).succeeds();
    let web = format!("{}-web-1", project.name);
    assert_eq!(docker(&["exec", &web, "cat", "/kept/log"]), "first");
    compose("");
    project.run(&["down"]).succeeds();
    let volume = format!("{}_kept:/kept", project.name);
    let log = docker(&["run", "--rm", "--volume", &volume, "busybox", "cat", "/kept/log"]);
    assert_eq!(log, "first\nsecond");
}
