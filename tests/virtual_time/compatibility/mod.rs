//! What any release has stored is still read, and what people have written for the last one still
//! works. In `tests/fixtures/versions`, each release has a folder with the name of its commit: its
//! tags in `cloud.toml`, a short journal, and in `state` a whole folder as its binary has left it.
//! The last release also has its example configuration, further documented values, a theme, and
//! command lines with the fields of their documents. `real_time::compatibility` runs those.
//! `recording` has an example of each version of its format.

mod cloud;
mod recording;
