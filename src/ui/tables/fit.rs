//! Makes a table fit a terminal. It narrows the gaps, drops columns, wraps cells at spaces and cuts
//! words, in this order and only as far as needed. Text in backticks stays whole.

use super::Table;
use crate::ui::{style, text};

/// No column is narrowed to less.
const NARROWEST: usize = 12;

impl Table {
    pub(super) fn fitted(self, width: usize) -> Table {
        let mut table = self.spaced(0, 2);
        for heading in table.dispensable {
            let fits = table.total(&table.widths()) <= width;
            table = table.optional(heading, fits);
        }
        let mut widths = table.widths();
        let longest_words = table.least_widths(|_| true);
        let longest_commands = table.least_widths(is_literal);
        for least in [longest_words, longest_commands] {
            while table.total(&widths) > width {
                let narrowable = (0..widths.len()).filter(|column| widths[*column] > least[*column]);
                let Some(widest) = narrowable.max_by_key(|column| widths[*column]) else {
                    break;
                };
                widths[widest] -= 1;
            }
        }
        table.rows = table.rows.iter().flat_map(|row| wrapped(row, &widths)).collect();
        table
    }

    /// Returns the width that each column needs for its heading and for the words that stay whole.
    fn least_widths(&self, stays_whole: fn(&str) -> bool) -> Vec<usize> {
        let least = |(column, heading): (usize, &String)| {
            let cells = self.rows.iter().filter_map(|row| row.get(column));
            let words = cells
                .flat_map(|cell| text::words(cell))
                .filter(|word| stays_whole(word));
            words
                .chain([heading.as_str()])
                .map(text::width)
                .fold(NARROWEST, usize::max)
        };
        self.headings.iter().enumerate().map(least).collect()
    }
}

fn is_literal(word: &str) -> bool {
    word.contains('`')
}

/// Returns the lines of one row.
fn wrapped(row: &[String], widths: &[usize]) -> Vec<Vec<String>> {
    let lines_of = |(cell, width): (&String, &usize)| {
        if text::width(cell) <= *width {
            return vec![cell.clone()];
        }
        let lines = text::wrap(&style::for_stream(cell, false), *width);
        Vec::from_iter(
            lines
                .iter()
                .map(|line| style::paint_like(cell, &text::cut(line, *width))),
        )
    };
    let cells: Vec<Vec<String>> = row.iter().zip(widths).map(lines_of).collect();
    let line = |index: usize| {
        cells
            .iter()
            .map(|lines| lines.get(index).cloned().unwrap_or_default())
            .collect()
    };
    (0..cells.iter().map(Vec::len).max().unwrap_or(0)).map(line).collect()
}
