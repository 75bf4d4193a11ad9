//! Generates the page `docs/reference/compose-support.md`, which a test compares with the file.

use super::table::{SupportRow, table};
use crate::schema::Support;

const HEAD: &str = "# Support for Compose attributes

`make docs` generates this page from the tables in `crates/compose/src/schema/`. A test checks that it is
up to date.

`hoist config --support` prints the same information for the attributes that a project uses.

- Hoist warns about each approximated attribute in use, with file, line and column. It also warns
  about an attribute that has no effect because of how its service runs: as a Swarm service, or as
  containers.
- Commands that deploy (`up`, `plan`, `scale`) report an error for each refused attribute. `config`
  prints the attribute and warns.
- `--strict` treats warnings as errors.

| support | meaning |
|---|---|
| honoured by both | Swarm services and containers support it |
| honoured by services, honoured by containers | only these support it; the note says why it has no effect on the others |
| honoured as containers | Swarm services do not support it, so the service runs as containers that Hoist places |
| honoured by the loader | the loader processes it; the loaded project no longer contains it |
| honoured by the builder | the image builder uses it |
| approximated | loads with a warning; the note says what differs |
| refused | loads, but cannot be deployed; the note says why |

`*` stands for names from the file, and `[]` for the entries of a list. An attribute without its own
note is supported like the attribute that contains it.
";

/// Returns the whole page.
pub fn page() -> String {
    let mut rows = table();
    for row in &mut rows {
        row.path = row.path.replace("services.*.triggers", "jobs.*.triggers");
    }
    let own = |row: &&SupportRow| row.path.starts_with("x-") || row.path.contains(".x-");
    let (hoists, specification): (Vec<&SupportRow>, Vec<&SupportRow>) = rows.iter().partition(own);
    let count = |words: fn(Support) -> bool| specification.iter().filter(|row| words(row.support)).count();
    let honoured = count(|support| {
        matches!(
            support,
            Support::Honoured(_) | Support::Services(_) | Support::Containers(_)
        )
    });
    let approximated = count(|support| matches!(support, Support::Approximated(_)));
    let refused = count(|support| matches!(support, Support::Refused(_)));
    let mut page = HEAD.to_owned();
    page.push_str(&format!(
        "\nOf the {} attributes of the Compose Specification, {honoured} are honoured, {approximated} approximated and\n{refused} refused.\n",
        specification.len()
    ));
    page.push_str("\n## Compose Specification\n");
    list(&specification, &mut page);
    page.push_str("\n## Hoist extensions\n");
    list(&hoists, &mut page);
    page
}

fn list(rows: &[&SupportRow], page: &mut String) {
    page.push_str("\n| attribute | support | note |\n|---|---|---|\n");
    for row in rows {
        let words = match row.own {
            true => row.support.words().unwrap_or_default(),
            false => "",
        };
        page.push_str(&format!("| `{}` | {} | {words} |\n", row.path, row.support.summary()));
    }
}
