//! Tests inputs that try to exhaust memory, time or stack, or to reveal a password.

use std::io;

use super::outcome;
use crate::{ImportRequest, InputKind, import};

#[test]
fn go_templates_have_limits() {
    let large = |action: &str| r#"{{$x := printf "%60000d" 1}}"#.to_owned() + action;
    for (text, words) in [
        (large("{{range until 60}}{{$x = print $x $x}}{{end}}"), "too large"),
        (large("{{range until 60}}{{$x = list $x $x}}{{end}}"), "too large"),
        (large("{{range until 60000}}{{$x = list $x}}{{end}}"), "too large"),
        (large("{{range until 60000}}{{$y := len $x}}{{end}}"), "too large"),
        (large(r#"{{printf (replace " " "%[1]s" $x) $x}}"#), "too large"),
        (large(r#"{{replace " " $x $x}}"#), "`replace`"),
        (large("{{until 60000 | join $x}}"), "`join`"),
        (large("{{range 1000000000}}{{end}}"), "cannot render"),
        (large(r#"{{env "HOME"}}"#), "env"),
        ("{{if 0}}".to_owned() + &"{{else if 0}}".repeat(20_000), "too large"),
    ] {
        let found = outcome(InputKind::Rancher, &[("docker-compose.yml.tpl", text)]);
        assert!(found.starts_with("refused") && found.contains(words), "{found}");
    }
}

#[test]
fn heat_functions_have_limits() {
    let nested = |call: &str| (0..12).fold("a".to_owned(), |inner, _| call.replace("INNER", &inner));
    for (value, words) in [
        (
            nested("{repeat: {for_each: {b: [1, 2, 3, 4, 5, 6, 7, 8]}, template: INNER}}"),
            "repeat",
        ),
        (
            nested("{str_replace: {template: aaaaaaaa, params: {a: INNER}}}"),
            "str_replace",
        ),
        ("{get_param: loop}".to_owned(), "refers to itself"),
    ] {
        let text = "heat_template_version: 2018-08-31
parameters: {loop: {type: json, default: {a: {get_param: loop}}}}
resources: {s: {type: OS::Nova::Server, properties: {flavor: f, image: i, user_data: VALUE}}}";
        let found = outcome(InputKind::Heat, &[("t.yaml", text.replace("VALUE", &value))]);
        assert!(found.contains(words), "{words}");
    }
}

#[test]
fn password_answer_appears_in_no_output() {
    for (questions, answers) in [
        ("{variable: PW, type: password}", r#"{"PW": "hunter2", "UNUSED": 1}"#),
        ("{variable: PW, type: password}", "PW: hunter2\nPW: hunter2"),
        ("{variable: PW, type: password}", "PW: *hunter2"),
        ("{variable: PW, type: password}", "PW='hunter2"),
        ("{variable: PW, type: password}, {variable: PW}", "PW=hunter2"),
        (
            "{{if .Values.ON}} {variable: PW, type: password} {{end}}",
            "PW=hunter2\nON=1",
        ),
    ] {
        let service = "a: {image: x, command: '{{.Values.PW}} $PW'}".to_owned();
        let result = import(&ImportRequest {
            files: vec![
                ("docker-compose.yml.tpl".into(), service),
                (
                    "rancher-compose.yml".into(),
                    format!(".catalog:\n  questions: [ {questions} ]"),
                ),
            ],
            from: None,
            directory: "/srv/app".into(),
            read: &|_| Err(io::ErrorKind::NotFound.into()),
            answers: Some(("answers".into(), answers.to_owned())),
        });
        let messages = result
            .as_ref()
            .map_or_else(|errors| errors, |imported| &imported.warnings);
        let mut places = messages.iter().flat_map(|found| &found.place);
        assert!(places.all(|place| !place.source.text.contains("hunter2")), "{answers}");
        assert!(!format!("{result:?}").contains("hunter2"), "{result:?}");
    }
}
