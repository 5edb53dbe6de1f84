//! What people have written for a released version, and what it has written itself, still works.
//! Each version has a folder with the name of its commit: its example configuration, further
//! documented values, a theme, command lines with the fields of their documents, and a journal.
//! `real_time::released` runs those. `recording` has an example of each version of its format, and
//! `state` is a whole folder as the released binary has left it.

mod cloud;
mod recording;
