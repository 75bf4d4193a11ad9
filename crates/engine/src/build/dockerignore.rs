//! Parses `.dockerignore` and decides which files of a build context are excluded.
//!
//! The rules are those of Docker's `patternmatcher`. Patterns are anchored at the context's root. A
//! pattern that matches a folder also matches its content. `!` includes files again. The last
//! matching pattern decides.

use globset::{GlobBuilder, GlobMatcher};

/// The patterns of one file, in order.
#[derive(Debug, Clone, Default)]
pub struct Ignore {
    patterns: Vec<Pattern>,
}

#[derive(Debug, Clone)]
struct Pattern {
    matcher: GlobMatcher,
    exception: bool,
    /// The folders of the pattern before its first wildcard.
    literal: Vec<String>,
}

impl Ignore {
    /// Parses the text of a `.dockerignore`.
    ///
    /// # Errors
    ///
    /// A pattern is invalid. The message contains its line number.
    pub fn parse(text: &str) -> Result<Ignore, String> {
        let lines = text.trim_start_matches('\u{feff}').lines();
        // Only a `#` in the first column starts a comment.
        Ignore::of(lines.map(|line| if line.starts_with('#') { "" } else { line }))
    }

    pub(super) fn of<'a>(lines: impl Iterator<Item = &'a str>) -> Result<Ignore, String> {
        let mut patterns = Vec::new();
        for (number, line) in lines.enumerate() {
            let line = line.trim();
            let (exception, pattern) = match line.strip_prefix('!') {
                Some(pattern) => (true, pattern.trim()),
                None => (false, line),
            };
            let pattern = clean(pattern);
            if pattern.is_empty() {
                continue;
            }
            let matcher = matcher(&pattern).map_err(|error| format!("line {}: {}", number + 1, error.kind()))?;
            let literal = pattern
                .split('/')
                .take_while(|part| !part.contains(['*', '?', '[', '\\']))
                .map(str::to_owned)
                .collect();
            patterns.push(Pattern {
                matcher,
                exception,
                literal,
            });
        }
        Ok(Ignore { patterns })
    }

    /// Returns whether a file or folder is excluded. `path` is relative to the context's root and
    /// separated by `/`.
    pub fn excludes(&self, path: &str) -> bool {
        let mut excluded = false;
        for pattern in &self.patterns {
            // Match only patterns that would change the result.
            if pattern.exception == excluded && pattern.matches(path) {
                excluded = !pattern.exception;
            }
        }
        excluded
    }

    /// Returns whether a pattern with `!` matches this very path, and not only a folder above it.
    pub fn asks_for(&self, path: &str) -> bool {
        (self.patterns.iter()).any(|pattern| pattern.exception && pattern.matcher.is_match(path))
    }

    /// Returns a pattern that matches only this path.
    pub fn literal(path: &str) -> String {
        let mut pattern = String::new();
        for character in path.chars() {
            if "\\*?[]!#".contains(character) {
                pattern.push('\\');
            }
            pattern.push(character);
        }
        pattern
    }

    /// Returns whether an excluded folder may contain files that an exception includes again.
    pub fn may_include_again(&self, folder: &str) -> bool {
        let parts: Vec<&str> = folder.split('/').collect();
        self.patterns.iter().filter(|pattern| pattern.exception).any(|pattern| {
            parts
                .iter()
                .zip(&pattern.literal)
                .all(|(part, literal)| part == literal)
        })
    }
}

impl Pattern {
    fn matches(&self, path: &str) -> bool {
        let mut ends = path.match_indices('/').map(|(at, _)| at).chain([path.len()]);
        ends.any(|end| self.matcher.is_match(&path[..end]))
    }
}

/// Compiles a pattern in Go's syntax.
pub(super) fn matcher(pattern: &str) -> Result<GlobMatcher, globset::Error> {
    let pattern = translate(pattern);
    let mut glob = GlobBuilder::new(&pattern);
    Ok(glob
        .literal_separator(true)
        .backslash_escape(true)
        .build()?
        .compile_matcher())
}

/// Normalizes a pattern like Go's `filepath.Clean`, and removes slashes at the start.
pub(super) fn clean(pattern: &str) -> String {
    let mut parts: Vec<&str> = Vec::new();
    for part in pattern.split('/') {
        match part {
            "" | "." => {}
            ".." if parts.last().is_some_and(|last| *last != "..") => {
                parts.pop();
            }
            ".." if pattern.starts_with('/') => {}
            other => parts.push(other),
        }
    }
    parts.join("/")
}

/// Converts a pattern from Go's syntax. There, braces are ordinary characters, and `**` matches any
/// number of folders even at the start of a longer name.
fn translate(pattern: &str) -> String {
    let parts = pattern.split('/').map(|part| {
        let escaped = part.replace('{', "\\{").replace('}', "\\}");
        match escaped.as_str() {
            "**" => escaped,
            glued if glued.starts_with("**") => format!("**/*{}", glued.trim_start_matches('*')),
            glued => glued.replace("**", "*"),
        }
    });
    parts.collect::<Vec<_>>().join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn excluded<'a>(text: &str, paths: &[&'a str]) -> Vec<&'a str> {
        let ignore = Ignore::parse(text).unwrap();
        paths.iter().copied().filter(|path| ignore.excludes(path)).collect()
    }

    #[test]
    fn patterns_are_anchored_at_the_root() {
        let paths = [
            "a.log",
            "sub/a.log",
            "sub/deep/a.log",
            "target",
            "target/x",
            "sub/target/x",
        ];
        assert_eq!(excluded("*.log", &paths), ["a.log"]);
        assert_eq!(excluded("/target/", &paths), ["target", "target/x"]);
        assert_eq!(excluded("*/*.log", &paths), ["sub/a.log"]);
        assert_eq!(excluded("**/*.log", &paths), ["a.log", "sub/a.log", "sub/deep/a.log"]);
        assert_eq!(excluded("**/target", &paths), ["target", "target/x", "sub/target/x"]);
        assert_eq!(
            excluded("sub/**", &paths),
            ["sub/a.log", "sub/deep/a.log", "sub/target/x"]
        );
    }

    #[test]
    fn last_matching_pattern_decides() {
        let paths = ["README.md", "a.md", "docs/b.md"];
        assert_eq!(excluded("*.md\n!README.md", &paths), ["a.md"]);
        assert_eq!(excluded("!README.md\n*.md", &paths), ["README.md", "a.md"]);
        assert_eq!(excluded("*\n!docs/*.md", &paths), ["README.md", "a.md"]);
    }

    #[test]
    fn comments_blank_lines_and_root_patterns_are_ignored() {
        assert!(excluded("# a.md\n\n.\n/\n  \n", &["a.md"]).is_empty());
        assert!(excluded("../a.md", &["a.md"]).is_empty());
        assert_eq!(excluded("#a\n #b", &["#a", "#b"]), ["#b"]);
        assert_eq!(excluded("\u{feff}  a.md  ", &["a.md"]), ["a.md"]);
    }

    #[test]
    fn wildcards_follow_go_syntax() {
        let paths = ["a{b}", "ab", "a1", "ax", "b/ab"];
        assert_eq!(excluded("a{b}", &paths), ["a{b}"]);
        assert_eq!(excluded("a?", &paths), ["ab", "a1", "ax"]);
        assert_eq!(excluded("a[^b]", &paths), ["a1", "ax"]);
        assert_eq!(excluded("**b", &paths), ["ab", "b/ab"]);
        assert!(Ignore::parse("a\n[").unwrap_err().starts_with("line 2"));
    }

    #[test]
    fn excluded_folder_is_read_only_if_an_exception_may_match() {
        let ignore = Ignore::parse("node_modules\nbuild\n!build/keep/*.js").unwrap();
        assert!(!ignore.may_include_again("node_modules"));
        assert!(ignore.may_include_again("build"));
        assert!(ignore.may_include_again("build/keep"));
        assert!(!ignore.may_include_again("build/other"));
        assert!(Ignore::parse("*\n!**/x").unwrap().may_include_again("anything"));
    }
}
