use super::*;

fn lookup(name: &str) -> Option<String> {
    match name {
        "HOME" => Some("/root".to_owned()),
        "FOO" => Some("shell".to_owned()),
        _ => None,
    }
}

fn variables(text: &str) -> Result<Variables, Box<Diagnostic>> {
    let mut variables = Variables::new();
    parse(".env", text, &lookup, &mut variables).map(|()| variables)
}

fn raw(text: &str) -> Result<Variables, Box<Diagnostic>> {
    let mut variables = Variables::new();
    parse_raw(".env", text, &lookup, &mut variables).map(|()| variables)
}

fn read(text: &str) -> Vec<(String, String)> {
    variables(text).expect("valid").into_iter().collect()
}

fn one(text: &str) -> String {
    let values = read(text);
    assert_eq!(values.len(), 1, "{values:?}");
    values[0].1.clone()
}

fn failure(found: Result<Variables, Box<Diagnostic>>) -> (String, (usize, usize)) {
    let found = found.expect_err("invalid");
    let place = found.place.expect("place").line_column();
    (found.message, place)
}

#[test]
fn unquoted_value_ends_before_comment_and_spaces() {
    assert_eq!(one("A=1"), "1");
    assert_eq!(one("\u{feff}# c\nexport B = two words  # c\r\n"), "two words");
    assert_eq!(one("E=x#y\n"), "x#y");
    assert_eq!(one("E= #y\n"), "#y");
    assert_eq!(one("G: yaml\n"), "yaml");
    assert_eq!(one("J=\n"), "");
    assert_eq!(one("V=a\\nb\n"), "a\\nb");
    assert_eq!(one("  W  =  1 \n"), "1");
}

#[test]
fn quoted_value_can_have_lines_and_escapes() {
    assert_eq!(one("C=\"a\\nb \\\"q\\\" \\$A\" # c\n"), "a\nb \"q\" $A");
    assert_eq!(one("D='lit $A \\n it\\'s'\n"), "lit $A \\n it's");
    assert_eq!(one("I=\"multi\nline\"\n"), "multi\nline");
    assert_eq!(one("U=\"a\\tb\\\\c\"\n"), "a\tb\\c");
    assert_eq!(one("O=\"\\0123 \\012 \\0777 \\q\"\n"), "S \\12 \\777 \\q");
}

#[test]
fn interpolation_prefers_variables_from_lookup() {
    let values = read("A=1\nB=${A}${NOPE:-d}\nFOO=file\nY=$FOO\nK=$$lit\n");
    let values: Vec<&str> = values.iter().map(|(_, value)| value.as_str()).collect();
    assert_eq!(values, ["1", "1d", "file", "shell", "$lit"]);
}

#[test]
fn bare_name_takes_value_from_lookup_or_previous_line() {
    let expected = vec![("HOME".to_owned(), "/root".to_owned())];
    assert_eq!(read("NOPE\nHOME\n"), expected);
    assert_eq!(read("export HOME\n"), expected);
    assert_eq!(one("A=1\nA\n"), "1");
}

#[test]
fn value_without_name_gets_empty_name() {
    assert_eq!(read("=1"), [(String::new(), "1".to_owned())]);
    assert_eq!(read("HOME"), [(String::new(), "HOME".to_owned())]);
}

#[test]
fn variable_can_follow_closing_quote() {
    let expected = [("A".to_owned(), "x".to_owned()), ("B".to_owned(), "1".to_owned())];
    assert_eq!(read("A=\"x\"B=1\n"), expected);
}

#[test]
fn errors_have_line_and_column() {
    let found = |message: &str, line, column| (message.to_owned(), (line, column));
    let dotenv = |text: &str| failure(variables(text));
    let space = "a variable name cannot contain a space";
    assert_eq!(dotenv("X=1\nA B=1"), found(space, 2, 2));
    assert_eq!(dotenv("A=\"x\n"), found("missing closing quote", 1, 3));
    assert_eq!(
        dotenv("A@=1"),
        found("unexpected character `@` in a variable name", 1, 2)
    );
    let missing = "the required variable `X` is not set or empty: m";
    assert_eq!(dotenv("B=1\nA=a${X:?m}\n"), found(missing, 2, 4));
    assert_eq!(failure(raw("X=1\n A B=1")), found(space, 2, 3));
    assert_eq!(failure(raw("=1")), found("missing variable name before `=`", 1, 1));
}

#[test]
fn exponential_growth_of_values_is_an_error() {
    let text = format!("A=0123456789\n{}", "A=$A$A\n".repeat(40));
    let (message, (line, _)) = failure(variables(&text));
    assert_eq!(message, "the values of this file expand to more than 1 MiB");
    assert_eq!(line, 17);
    let wide = format!("A={}\nB={}\n", "x".repeat(1 << 20), "$A".repeat(40));
    assert_eq!(failure(variables(&wide)).0, "variables expand to more than 32 MiB");
}

#[test]
fn raw_file_keeps_quotes_and_dollar_signs() {
    let values = raw("\u{feff}# c\n A=\"x\" # y\r\nB=$A\nFOO\nNOPE\nC= d \n").expect("valid");
    let values: Vec<String> = values.iter().map(|(name, value)| format!("{name}={value}")).collect();
    assert_eq!(values, ["A=\"x\" # y", "B=$A", "FOO=shell", "C= d "]);
}

proptest::proptest! {
    #[test]
    fn parsers_never_panic(text in "[A-B=:'\"#$\\\\{}0 \\n\\r\u{feff}é]{0,60}|\\PC{0,40}") {
        drop(variables(&text));
        drop(raw(&text));
    }

    #[test]
    fn single_quotes_preserve_value(value in "[^'\\\\]{0,30}") {
        proptest::prop_assert_eq!(one(&format!("A='{value}'")), value);
    }
}

#[test]
fn literal_values_stay_as_they_are() {
    for value in [
        "one #two",
        "pa$$word ${HOME}",
        "first\nsecond\r\n",
        r#"\"'\n\\$\0101\"#,
        " ",
        "",
    ] {
        assert_eq!(one(&literal([("KEY", value.to_owned())]).unwrap()), value);
    }
    assert_eq!(literal([("A=1\nB", String::new())]), Err("A=1\nB"));
}

#[test]
fn lone_carriage_return_gets_a_warning_without_values() {
    let warnings = |text| parse_with_warnings(".env", text, &lookup, &mut Variables::new()).unwrap();
    for text in ["A=marlin\rB=2\r", "# note\rexport B=marlin"] {
        let found = warnings(text);
        assert!(found.len() == 1 && !found[0].place.as_ref().unwrap().source.text.contains("marlin"));
    }
    assert!(warnings("A=1\r\nB='x\ry'\r\n").is_empty());
}
