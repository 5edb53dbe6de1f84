//! The English names of months.

const NAMES: &str = "January February March April May June July August September October November December";

/// Returns `Jan`, `Feb` and so on.
pub fn short_names() -> impl Iterator<Item = &'static str> {
    NAMES.split(' ').map(|name| &name[..3])
}

/// Returns the number of a month. Its name may be in any case, and cut to three letters or more.
pub fn number(word: &str) -> Option<i8> {
    let is_start =
        |name: &str| word.len() >= 3 && name.get(..word.len()).is_some_and(|it| it.eq_ignore_ascii_case(word));
    (1..).zip(NAMES.split(' ')).find(|(_, name)| is_start(name)).map(|(number, _)| number)
}
