//! Tests the messages for common mistakes: each shows the place of the mistake and the correction.

use crate::source::text_of;
use crate::testing::{errors, line, load_texts, loaded, trail, warnings};

/// Checks the first error of each text.
#[track_caller]
fn check(mistakes: &[(&str, &str)]) {
    for (text, expected) in mistakes {
        assert_eq!(errors(text)[0], *expected, "{text}");
    }
}

#[test]
fn quotes_and_colons_are_reported_where_they_are_missing() {
    check(&[
        (
            "services:\n  web:\n    image: \"nginx\n    user: x\n",
            "3:12 not valid YAML: found unexpected end of stream: the quote that opens here is not closed",
        ),
        (
            "services:\n  web:\n    image: 'nginx\n    ports:\n      - '80:80'\n",
            "3:12 not valid YAML: the quote that opens here is closed only in line 5, before other text [add the missing `'`]",
        ),
        (
            "x-a: 'it's'\n",
            "1:10 not valid YAML: unexpected text after the closing quote [write `''` for an apostrophe in single quotes]",
        ),
        (
            "services:\n  web\n    image: nginx\n",
            "2:3 not valid YAML: `:` is missing after `web` [write `web:`]",
        ),
        (
            "services:\n  web:\n    image nginx # x\n    user: x\n",
            "3:5 not valid YAML: `:` is missing after `image` [write `image: nginx`]",
        ),
        (
            "services:\n  web:\n    user: x\n    image:nginx\n",
            "4:5 not valid YAML: a space is missing after `image:` [write `image: nginx`]",
        ),
        (
            "x-a:\n  - 80:80\n  -81:81\n",
            "3:3 not valid YAML: a space is missing after `-` [write `- 81:81`]",
        ),
        // A single carriage return ends a line too.
        (
            "x-a: b\rc d\n",
            "1:8 not valid YAML: `:` is missing after `c` [write `c: d`]",
        ),
        (
            "x-a: b: c\n",
            "1:7 not valid YAML: mapping values are not allowed in this context [put a value that contains `: ` in quotes]",
        ),
        (
            "x-a: b\n  x-c: d\n",
            "2:6 not valid YAML: mapping values are not allowed in this context [the line above has a value already: give both lines the same indentation]",
        ),
        (
            "x-a:\n<<<<<<< HEAD\n  b: c\n=======\n",
            "2:1 not valid YAML: this line is from a merge conflict [resolve the conflict, and remove its markers]",
        ),
    ]);
}

#[test]
fn late_syntax_errors_are_reported_in_the_line_of_the_mistake() {
    check(&[
        (
            "x-a: {\n",
            "1:6 not valid YAML: the file ends before a bracket is closed [add the missing `]` or `}`]",
        ),
        (
            "x-a:\n  b\n  - c\n  - d: e\n",
            "2:3 not valid YAML: this entry of a list does not begin with `- ` [write `- b`]",
        ),
        (
            "x-a:\n  -b: c\n    d: e\n",
            "2:3 not valid YAML: this entry of a list does not begin with `- ` [write `- b: c`]",
        ),
        (
            "x-a:\n  b c\n  # why\n  d: e\n",
            "2:3 not valid YAML: `:` is missing after `b` [write `b: c`]",
        ),
    ]);
}

#[test]
fn wrong_first_entry_is_shown_with_the_error_at_the_second_one() {
    for (text, line, words) in [
        ("services:\n web:\n    image: x\n  db:\n    image: x\n", 2, "too little"),
        ("services:\nweb:\n    image: x\n  db:\n    image: x\n", 2, "too little"),
        (
            "services:\n    web:\n    image: x\n  db:\n    image: x\n",
            2,
            "too much",
        ),
        ("services:\n  web:\n     image: x\n    user: x\n", 3, "too much"),
        ("  name: a\nservices: {}\n", 1, "too much"),
        ("services:\n  - web:\n    image: x\n  db:\n", 2, "begins here"),
    ] {
        let found = load_texts(&[text]).expect_err(text);
        let (why, place) = found[0].trail.first().expect(text);
        assert!(why.ends_with(words), "{text}{why}");
        assert_eq!(place.line_column().0, line, "{text}");
    }
    let found = load_texts(&["services:\n  web:\n    image: x\n   user: x\n"]).expect_err("must not load");
    assert_eq!(found[0].trail, []);
}

#[test]
fn misleading_characters_are_part_of_the_hint() {
    check(&[
        (
            "services: {web: {im\u{430}ge: x}}",
            "1:18 unknown key `im\u{430}ge` [replace `\u{430}` (U+0430) by `a` in line 1, column 20; did you mean `image`?]",
        ),
        (
            "services: {web: {image\u{a0}: x}}",
            "1:18 unknown key `image\u{a0}` [replace the character U+00A0 by an ordinary space in line 1, column 23; did you mean `image`?]",
        ),
        (
            "services:\n  web:\n    image:\u{a0}x\n",
            "3:5 `web` must be a mapping, not a string [replace the character U+00A0 by an ordinary space in line 3, column 11; write `image: x`, with a space after the colon]",
        ),
        (
            "services:\n  web:\n    image\u{ff1a} x\n    user: x\n",
            "3:5 not valid YAML: `:` is missing after `image\u{ff1a}` [replace `\u{ff1a}` (U+FF1A) by `:` in line 3, column 10; write `image\u{ff1a}: x`]",
        ),
    ]);
}

#[test]
fn wrong_encodings_are_named() {
    let wide: Vec<u8> = "a: b\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let text = text_of(wide).expect("also valid UTF-8");
    let expected =
        "1:2 not valid YAML: the file is in UTF-16 without a byte order mark, or in UTF-32 [save the file as UTF-8]";
    assert_eq!(errors(&text), [expected]);
    let expected = "invalid UTF-8 in line 2, column 7: the byte 0xE9 is probably a character in Latin-1 or \
                    Windows-1252; save the file as UTF-8";
    assert_eq!(text_of(b"a: b\nb: caf\xe9\n".to_vec()), Err(expected.to_owned()));
}

#[test]
fn byte_order_mark_does_not_count_as_a_column() {
    check(&[(
        "\u{feff}servces: {}\n",
        "1:1 unknown key `servces` [did you mean `services`?]",
    )]);
}

#[test]
fn errors_in_an_anchor_show_where_it_is_used() {
    check(&[(
        "x-a: &anchor {}\nx-b: *anhcor\n",
        "2:6 this alias refers to an anchor that is not defined before it [did you mean `*anchor`?]",
    )]);
    let text = "x-a: &a {imgae: x}\nservices:\n  web: *a\n  db:\n    <<: *a\n";
    let found = load_texts(&[text]).expect_err("must not load");
    assert_eq!(line(&found[0]), "1:10 unknown key `imgae` [did you mean `image`?]");
    assert_eq!(trail(&found[0]), ["compose.yaml:1:10", "used here compose.yaml:3:8"]);
}

#[test]
fn values_of_the_wrong_type_get_the_correct_form() {
    let service = |attributes: &str| format!("services:\n  web:\n    image: x\n    {attributes}\n");
    for (attributes, expected) in [
        (
            "ports: {80: 80}",
            "4:13 a key must be a string, not a whole number [write a port as a string without a space: `- \"80:80\"`]",
        ),
        (
            "ports: [80: 80]",
            "4:13 a key must be a string, not a whole number [write a port as a string without a space: `- \"80:80\"`]",
        ),
        (
            "ports: ['80': 80]",
            "4:13 unknown key `80` [write a port as a string without a space: `- \"80:80\"`]",
        ),
        (
            "ports: ['80:80:tcp']",
            "4:13 invalid port `80:80:tcp`: `80` is not an IP address [write `80:80/tcp`]",
        ),
        (
            "ports: 80:80",
            "4:12 `ports` must be a list, not a string [write a list: `- 80:80`]",
        ),
        (
            "volumes: {./a: /b}",
            "4:14 `volumes` must be a list, not a mapping [write a list: `- \"./a:/b\"`]",
        ),
        (
            "volumes: [./a: /b]",
            "4:15 the mount needs `target` [write it without a space: `- ./a:/b`]",
        ),
        (
            "volumes: [src:/b]",
            "4:15 the volume `src` is not defined [write `./src` for a folder, or define a volume under the top-level `volumes:`]",
        ),
        (
            "environment: {SINCE: 2026-05-04}",
            "4:26 `SINCE` must be a string, a number or a boolean, not a timestamp [put it in quotes: `\"2026-05-04\"`]",
        ),
        (
            "user: 1000",
            "4:11 `user` must be a string, not a whole number [put it in quotes: `\"1000\"`]",
        ),
        (
            "command: [sleep, 1.50]",
            "4:22 an entry of `command` must be a string, not `1.5` [put it in quotes: `\"1.50\"`]",
        ),
        (
            "stop_grace_period: 10",
            "4:24 `stop_grace_period` must be a duration such as `1m30s`, not a whole number [add a unit: `10s`]",
        ),
        (
            "restart: false",
            "4:14 `restart` must be a string, not a boolean [write `\"no\"`]",
        ),
        (
            "environment: [A: b]",
            "4:19 an entry of `environment` must be a string, not a mapping [write `A=b`, or put text with `: ` in quotes]",
        ),
    ] {
        assert_eq!(errors(&service(attributes))[0], expected, "{attributes}");
    }
}

#[test]
fn hint_names_the_parent_of_a_misplaced_key() {
    check(&[
        (
            "web: {image: x}\n",
            "1:1 unknown key `web` [services belong under the top-level `services:`: move `web` there]",
        ),
        (
            "ports: [80]\n",
            "1:1 unknown key `ports` [`ports` belongs under `services.NAME`]",
        ),
        (
            "services: {web: {image: x, replicas: 2}}\n",
            "1:28 unknown key `replicas` [`replicas` belongs under `deploy`]",
        ),
        (
            "services: {web: {image: x, retries: 2}}\n",
            "1:28 unknown key `retries` [`retries` belongs under `healthcheck`]",
        ),
        (
            "services: {web: {image: x, env: {}}}\n",
            "1:28 unknown key `env` [did you mean `environment`?]",
        ),
        (
            "services: {web: {image: x, limits: {}}}\n",
            "1:28 unknown key `limits` [did you mean `ulimits`? `limits` belongs under `deploy.resources`]",
        ),
        (
            "services: {web: {image: x, deploy: {ports: [80]}}}\n",
            "1:37 unknown key `ports` [`ports` belongs next to `deploy`, not under it]",
        ),
        (
            "services:\n  web: {image: x}\n  volumes: {data: {}}\n",
            "3:13 unknown key `data` [`volumes` is a service here: give it the indentation of `services`]",
        ),
        (
            "services:\n  web:\n  image: x\n",
            "2:6 `web` must be a mapping, not null [indent the keys of a service deeper than its name]",
        ),
    ]);
}

#[test]
fn keys_of_version_1_get_their_replacement() {
    check(&[(
        "services: {web: {image: x, log_opt: {a: b}}}",
        "1:28 unknown key `log_opt` [`log_opt` is from version 1 of the file format: use `options` under `logging`]",
    )]);
}

#[test]
fn volume_name_of_one_letter_causes_warning() {
    for mount in ["v:/data", "v:/data:ro"] {
        let text = format!("services: {{web: {{image: x, volumes: ['{mount}']}}}}\n");
        let expected = "1:38 `v` is read as a Windows drive, not as the name of a volume [use a name with at least two characters]";
        assert_eq!(warnings(&text), [expected], "{mount}");
    }
    assert!(warnings("services: {web: {image: x, volumes: ['/data', 'c:/data:/data']}}\n").is_empty());
}

#[test]
fn shell_test_with_several_words_causes_warning() {
    let text = "services: {web: {image: x, healthcheck: {test: [CMD-SHELL, curl, -f]}}}\n";
    let expected = "1:48 the shell runs only the first string after `CMD-SHELL` as the command [write the whole command as one string, or use `CMD`]";
    assert_eq!(warnings(text), [expected]);
    assert!(loaded(text).refused.is_empty());
}
