//! Reads what a Dockerfile exposes and copies. Does not know what its base images do.

use std::collections::{BTreeMap, BTreeSet};

type Variables = BTreeMap<String, String>;

#[derive(Clone, Default)]
struct Stage {
    name: Option<String>,
    arguments: Variables,
    environment: Variables,
    ports: Vec<String>,
    /// The positions of the earlier stages that it starts from, copies from or mounts.
    needs: Vec<usize>,
    copies: Vec<FileCopy>,
}

/// A `COPY` or `ADD` from a build context.
#[derive(Debug, Clone, Default)]
pub(super) struct FileCopy {
    /// The name of an additional context or of an image. `None`: the context of the build.
    pub from: Option<String>,
    /// Patterns, relative to that context.
    pub sources: Vec<String>,
    /// The patterns of `--exclude`.
    pub excluded: Vec<String>,
}

/// Returns the ports of the last stage in their order, such as `80`, `7000-7010` and `53/udp`. TCP has no suffix.
pub fn exposed_ports(dockerfile: &str) -> Vec<String> {
    stages(dockerfile, &Variables::new()).pop().unwrap_or_default().ports
}

/// Returns the copies of the stage `target`, or else of the last one, and of all stages that it needs.
pub(super) fn copies(dockerfile: &str, arguments: &Variables, target: Option<&str>) -> Vec<FileCopy> {
    let stages = stages(dockerfile, arguments);
    let named = target.and_then(|name| position(&stages, name));
    let mut needed: BTreeSet<usize> = named.or(stages.len().checked_sub(1)).into_iter().collect();
    let mut copies = Vec::new();
    for (index, stage) in stages.into_iter().enumerate().rev() {
        if needed.contains(&index) {
            needed.extend(stage.needs);
            copies.extend(stage.copies);
        }
    }
    copies
}

/// Finds a stage by its name or its number.
fn position(stages: &[Stage], name: &str) -> Option<usize> {
    let by_name = (stages.iter()).position(|stage| stage.name == Some(name.to_lowercase()));
    by_name.or_else(|| name.parse().ok().filter(|number| *number < stages.len()))
}

/// `given`: the arguments of the build.
fn stages(dockerfile: &str, given: &Variables) -> Vec<Stage> {
    let mut earlier: Vec<Stage> = Vec::new();
    let mut globals: Option<Variables> = None;
    let mut stage = Stage::default();
    for words in instructions(dockerfile) {
        let Some((keyword, words)) = words.split_first() else {
            continue;
        };
        let mut variables = stage.arguments.clone();
        variables.extend(stage.environment.clone());
        let assignment = |word: &String| {
            let (name, value) = word.split_once('=')?;
            Some((name.to_owned(), expand(value, &variables)))
        };
        match (keyword.to_uppercase().as_str(), words) {
            ("FROM", _) => {
                if globals.is_some() {
                    earlier.push(stage.clone());
                }
                let globals: &Variables = globals.get_or_insert(stage.arguments);
                let operands = words.iter().filter(|word| !word.starts_with("--"));
                let mut operands = operands.map(|word| expand(word, globals).to_lowercase());
                let base = operands.next().and_then(|base| position(&earlier, &base));
                stage = Stage {
                    name: operands.nth(1),
                    needs: base.into_iter().collect(),
                    copies: Vec::new(),
                    ..base.map(|index| earlier[index].clone()).unwrap_or_default()
                };
            }
            ("ARG", _) => {
                for word in words {
                    let name = word.split_once('=').map_or(word.as_str(), |(name, _)| name);
                    let of = |all: &Variables| Some((name.to_owned(), all.get(name)?.clone()));
                    let value = of(given).or_else(|| assignment(word));
                    stage.arguments.extend(value.or_else(|| of(globals.as_ref()?)));
                }
            }
            ("COPY" | "ADD", _) => {
                let copy = file_copy(words, &variables);
                match copy.from.as_ref().and_then(|name| position(&earlier, name)) {
                    Some(index) => stage.needs.push(index),
                    None => stage.copies.push(copy),
                }
            }
            ("RUN", _) => {
                let mounts = words.iter().filter_map(|word| word.strip_prefix("--mount="));
                let names = (mounts.flat_map(|mount| mount.split(','))).filter_map(|part| part.strip_prefix("from="));
                stage.needs.extend(names.filter_map(|name| position(&earlier, name)));
            }
            ("ENV", [variable, value @ ..]) if !variable.contains('=') => {
                stage
                    .environment
                    .insert(variable.clone(), expand(&value.join(" "), &variables));
            }
            ("ENV", _) => stage.environment.extend(words.iter().filter_map(assignment)),
            ("EXPOSE", _) => {
                for port in expand(&words.join(" "), &variables)
                    .split_whitespace()
                    .filter_map(parse_port)
                {
                    if !stage.ports.contains(&port) {
                        stage.ports.push(port);
                    }
                }
            }
            _ => {}
        }
    }
    earlier.push(stage);
    earlier
}

fn file_copy(words: &[String], variables: &Variables) -> FileCopy {
    let (options, operands) = words.split_at(words.iter().take_while(|word| word.starts_with("--")).count());
    let values = |option: &'static str| {
        let values = options.iter().filter_map(move |word| word.strip_prefix(option));
        values.map(|value| expand(value, variables))
    };
    // The form in JSON has lost its quotes.
    let joined = operands.join(" ");
    let mut sources: Vec<&str> = match joined.strip_circumfix('[', ']') {
        Some(list) => list.split(',').map(str::trim).collect(),
        None => operands.iter().map(String::as_str).collect(),
    };
    sources.pop();
    sources.retain(|source| !source.starts_with("<<"));
    FileCopy {
        from: values("--from=").next(),
        sources: sources.iter().map(|source| expand(source, variables)).collect(),
        excluded: values("--exclude=").collect(),
    }
}

fn parse_port(word: &str) -> Option<String> {
    let word = word.rsplit(':').next()?.to_lowercase();
    let (range, protocol) = word.split_once('/').unwrap_or((word.as_str(), "tcp"));
    let is_valid = range.splitn(2, '-').all(|end| matches!(end.parse::<u16>(), Ok(1..)));
    (is_valid && ["tcp", "udp", "sctp"].contains(&protocol)).then(|| word.trim_end_matches("/tcp").to_owned())
}

/// Returns the words of each instruction. Skips comments and the content of here-documents.
fn instructions(dockerfile: &str) -> Vec<Vec<String>> {
    let lines = dockerfile.trim_start_matches('\u{feff}').lines().map(str::trim_end);
    let mut directives = lines.clone().take_while(|line| line.starts_with('#'));
    let has_backtick = directives.any(|line| line.replace(' ', "").eq_ignore_ascii_case("#escape=`"));
    let escape = if has_backtick { '`' } else { '\\' };
    let mut lines = lines.filter(|line| !line.is_empty() && !line.trim_start().starts_with('#'));
    let (mut all, mut joined) = (Vec::new(), String::new());
    while let Some(line) = lines.next() {
        joined.push_str(line.trim_suffix(escape));
        if line.ends_with(escape) {
            continue;
        }
        let words = split_words(&std::mem::take(&mut joined), escape);
        for marker in words.iter().filter_map(|word| word.strip_prefix("<<")) {
            let mut after = lines.clone();
            if after.any(|line| line.trim_start() == marker.trim_start_matches('-')) {
                lines = after;
            }
        }
        all.push(words);
    }
    all.push(split_words(&joined, escape));
    all
}

/// Splits at spaces outside of quotes, and removes the quotes.
fn split_words(line: &str, escape: char) -> Vec<String> {
    let (mut words, mut word, mut quote) = (Vec::<String>::new(), String::new(), None::<char>);
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match character {
            '"' | '\'' if quote.is_none() => quote = Some(character),
            ' ' | '\t' if quote.is_none() => words.push(std::mem::take(&mut word)),
            _ if quote == Some(character) => quote = None,
            _ if character == escape => word.extend(characters.next()),
            _ => word.push(character),
        }
    }
    words.push(word);
    words.retain(|word| !word.is_empty());
    words
}

/// Replaces variables, whose syntax is that of Compose files. An invalid expression gives no text.
fn expand(text: &str, variables: &Variables) -> String {
    hoist_compose::interpolate::with_variables(text, variables).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_those_of_the_last_stage() {
        for (dockerfile, expected) in [
            ("FROM a\n# EXPOSE 1\nONBUILD EXPOSE 2", ""),
            ("from a\r\n expose 80/TCP 53/udp \"81\" 80 7-9\r\n", "80 53/udp 81 7-9"),
            ("FROM a\nEXPOSE 0 70000 http 1/x $UNSET", ""),
            ("FROM a\nEXPOSE 1 \\\n# comment\n\n  2 \\", "1 2"),
            ("# escape=`\nFROM a\nEXPOSE 1 `\n 2", "1 2"),
            ("FROM a AS b\nEXPOSE 1\nFROM a\nEXPOSE 2", "2"),
            (
                "FROM --platform=x a AS B\nEXPOSE 1\nFROM b\nEXPOSE 2\nFROM b\nEXPOSE 3",
                "1 3",
            ),
            ("ARG S=b\nFROM a AS b\nENV P 1\nFROM $S\nEXPOSE $P", "1"),
            ("ARG P=1 Q=2\nFROM a\nARG P\nEXPOSE ${P}/udp ${Q:-3}", "1/udp 3"),
            ("FROM a\nARG A=1\nENV B=x P=\"$A 2\"\nARG P=3\nEXPOSE $P", "1 2"),
            (
                "FROM a\nEXPOSE 1\nRUN python <<-'END'\nfrom os import path\nEND\nEXPOSE 2",
                "1 2",
            ),
        ] {
            assert_eq!(exposed_ports(dockerfile).join(" "), expected, "{dockerfile}");
        }
    }
}
