use std::sync::Arc;

use gotmpl::{Template, Value};

use crate::conversion::Conversion;
use hoist_compose::source::Source;

use super::{Renderer, functions};

#[test]
fn functions_take_arguments_in_the_order_of_sprig() {
    for (text, expected) in [
        (r#"{{"" | default "a"}} {{"b" | default "a"}} {{empty ""}}"#, "a b true"),
        (r#"{{coalesce "" "a" "b"}} {{false | ternary 1 2}}"#, "a 2"),
        (r#"{{upper "a"}}{{lower "B"}}{{trim " c "}}{{nospace "d e"}}"#, "Abcde"),
        (
            r#"{{trimAll "-+" "+a-"}} {{trimPrefix "a" "aba"}} {{trimSuffix "x" "ab"}}"#,
            "a ba ab",
        ),
        (
            r#"{{trunc 2 "abc"}} {{trunc 9 "abc"}} {{substr 1 3 "abcd"}}"#,
            "ab abc bc",
        ),
        (
            r#"{{contains "b" "abc"}} {{hasPrefix "/a" "/"}} {{hasSuffix "c" "abc"}}"#,
            "true false true",
        ),
        (
            r#"{{replace "." "-" "a.b" | quote}} {{cat "a" 1 | squote}}"#,
            r#""a-b" 'a 1'"#,
        ),
        (r#"{{indent 2 "a\nb"}}{{nindent 1 "c"}}"#, "  a\n  b\n c"),
        (r#"{{b64enc "ab"}} {{b64dec "YWI="}}"#, "YWI= ab"),
        (
            r#"{{add "1" 2 3}} {{sub 5 2}} {{mul 2 4}} {{div 7 2}} {{mod 7 2}}"#,
            "6 3 8 3 1",
        ),
        (r#"{{atoi "x"}} {{int "4" | add1}} {{max 1 3}} {{min 1 3}}"#, "0 5 3 1"),
        ("{{until 3}} {{until 0}} {{untilStep 5 0 -2}}", "[0 1 2] [] [5 3 1]"),
        (
            "{{list 1 2 | first}} {{list 1 2 | last}} {{list 1 2 | has 3}}",
            "1 2 false",
        ),
        (
            r#"{{splitList "," "a,b" | join "+"}} {{(split "/" "a/b")._1}}"#,
            "a+b b",
        ),
        (r#"{{splitPreserveQuotes " -x  -y='1 2'" | join "|"}}"#, "-x|-y='1 2'"),
    ] {
        let template = functions::add(Template::new("test")).parse(text).expect(text);
        assert_eq!(template.execute_to_string(&Value::Nil).expect(text), expected);
    }
}

#[test]
fn errors_have_their_location_in_the_template() {
    for (text, place, words) in [
        ("a: 1\nb: {{ randAlpha 8 }}\n", (2, 4), "randAlpha"),
        ("a: ä\nb: {{ div 1 0 }}\n", (2, 4), "arguments of `div`"),
        ("a: {{ upper }}\n", (1, 4), "arguments of `upper`"),
        ("a: {{ until 99999999999 }}\n", (1, 4), "arguments of `until`"),
        (
            "{{ if true }}\na: 1\n  {{ - end }}\n",
            (3, 3),
            "not a valid Go template",
        ),
        (
            "{{ if false }}\na: 1\n{{ end -}}\n\nb: c: d\n",
            (5, 5),
            "not valid YAML",
        ),
    ] {
        let source = Arc::new(Source::new("file", text));
        let found = Renderer::default()
            .parse(&source, &mut Conversion::default())
            .expect_err(text);
        assert!(found.message.contains(words), "{}", found.message);
        assert_eq!(found.place.map(|place| place.line_column()), Some(place), "{text}");
    }
}
