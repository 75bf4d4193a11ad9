//! Turns the text of a plan into a comment for a pull request.

use crate::ui::style;

/// GitHub refuses comments of more than 65,536 characters.
const LONGEST: usize = 60_000;

/// Renders a heading and a code block. No value can end the block, so none becomes markup.
pub fn render(project: &str, summary: &str, text: &str) -> String {
    let mut block = String::new();
    for line in style::for_stream(text, false).lines().filter(|line| *line != summary) {
        if block.len() + line.len() > LONGEST {
            block.push_str("(cut here; `hoist plan` shows the rest)");
            break;
        }
        // A sign in the first column gives the line its colour.
        match line.split_at_checked(4) {
            Some(("  ~ ", rest)) => block.push_str(&format!("! {rest}\n")),
            Some(("  + " | "  - ", _)) => block.push_str(&format!("{}\n", line.trim_start())),
            _ => block.push_str(&format!("{line}\n")),
        }
    }
    let backticks = block
        .split(|character| character != '`')
        .map(str::len)
        .fold(2, usize::max);
    let (heading, fence) = (
        format!("### Plan for `{project}`: {summary}\n"),
        "`".repeat(backticks + 1),
    );
    match block.trim_end() {
        "" => heading,
        block => format!("{heading}\n{fence}diff\n{block}\n{fence}\n"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_stay_in_the_code_block() {
        let text = "services\n  ~ web\n      a → b\n```\n@all\n  + db\n\n2 changes\n";
        let expected =
            "### Plan for `shop`: 2 changes\n\n````diff\nservices\n! web\n      a → b\n```\n@all\n+ db\n````\n";
        assert_eq!(render("shop", "2 changes", text), expected);
    }

    #[test]
    fn long_plan_fits_a_comment() {
        let comment = render("shop", "many", &"  + web\n".repeat(20_000));
        assert!(comment.len() < 65_536 && comment.ends_with("shows the rest)\n```\n"));
    }
}
