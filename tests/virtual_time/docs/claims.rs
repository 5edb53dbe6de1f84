//! What the manual refers to exists: pages, headings, modules, functions and tests.

use std::fs;

use super::{manual, project};
use crate::architecture::code;
use crate::support::common::files_in;

/// Returns the words in backticks, outside of code blocks.
fn quoted(page: &str) -> impl Iterator<Item = &str> {
    page.split("```").step_by(2).flat_map(|text| text.split('`').skip(1).step_by(2))
}

fn anchor(heading: &str) -> String {
    let words = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    words.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).collect()
}

#[test]
fn each_link_leads_to_a_file_and_its_heading() {
    let mut broken = Vec::new();
    for (path, page) in manual() {
        let links =
            ["](", "src=\"", "srcset=\""].into_iter().flat_map(|start| page.split(start).skip(1));
        for link in links
            .filter_map(|rest| rest.split([')', '"']).next())
            .filter(|link| !link.starts_with("http"))
        {
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            let target =
                if file.is_empty() { path.clone() } else { path.parent().unwrap().join(file) };
            let has_heading = |text: String| {
                text.lines().any(|line| line.starts_with('#') && anchor(line) == heading)
            };
            if !target.exists()
                || !(heading.is_empty() || fs::read_to_string(target).is_ok_and(has_heading))
            {
                broken.push(format!("{}: {link}", path.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn each_path_and_each_test_that_the_manual_names_exists() {
    let code = code();
    let is_item = |name: &str| {
        ["fn", "struct", "enum", "trait", "const", "type"]
            .iter()
            .any(|kind| code.contains(&format!("{kind} {name}")))
    };
    let is_module = |path: &str| {
        let roots = [
            "src",
            "src/util",
            "src/model",
            "src/io",
            "src/config",
            "src/control",
            "src/app",
            "tests",
            "tests/virtual_time",
        ];
        let files = roots.map(|root| project(root).join(path.replace("::", "/")));
        files.iter().any(|file| file.is_dir() || file.with_extension("rs").exists())
    };
    let mut missing = Vec::new();
    for (path, page) in manual().into_iter().filter(|(path, _)| !path.ends_with("CHANGELOG.md")) {
        for word in quoted(&page)
            .filter(|word| word.chars().all(|c| c.is_alphanumeric() || "_:/.".contains(c)))
        {
            let exists = match word.rsplit_once("::") {
                Some((parent, name)) => {
                    is_module(word) || (is_module(parent) || is_item(parent)) && is_item(name)
                }
                None if word.starts_with("src/") || word.starts_with("tests/") => {
                    project(word).exists()
                }
                None => word.matches('_').count() < 4 || code.contains(word),
            };
            if !exists {
                missing.push(format!("{}: {word}", path.display()));
            }
        }
    }
    assert!(missing.is_empty(), "{missing:#?}");
}

#[test]
fn each_page_that_the_code_names_exists() {
    let code = code();
    let named = code.split("docs/").skip(1).filter_map(|rest| Some(rest.split_once(".md")?.0));
    let named = named.filter(|name| name.chars().all(|c| c.is_ascii_lowercase() || c == '-'));
    for name in named {
        assert!(project(&format!("docs/{name}.md")).exists(), "docs/{name}.md");
    }
}

#[test]
fn the_index_lists_each_page() {
    let index = fs::read_to_string(project("docs/README.md")).unwrap();
    for path in files_in(&project("docs"), "md") {
        let name = path.file_name().unwrap().to_str().unwrap();
        let is_listed = index.contains(&format!("]({name})"));
        assert!(is_listed || name == "README.md", "{name}");
    }
}
