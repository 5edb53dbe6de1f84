//! Explains why no certificate authority is trusted. The TLS library skips a file that it cannot
//! read, and then only says that it has no certificates, or does not know the issuer.

use std::env;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use crate::util::sandbox::explain_io;

/// This variable and `SSL_CERT_DIR` replace the system's certificates, except on macOS.
const FILE_VARIABLE: &str = "SSL_CERT_FILE";
const FOLDER_VARIABLE: &str = "SSL_CERT_DIR";

/// Says why an HTTP client has found no certificates. Any other cause is returned as it is.
pub fn explain_client_error(cause: &str) -> String {
    // The TLS library has no type that survives the wrapping of its error.
    if !cause.contains("No CA certificates") {
        return cause.to_owned();
    }
    if let Some(problem) = describe_unreadable_file() {
        return problem;
    }

    for variable in [FILE_VARIABLE, FOLDER_VARIABLE] {
        if let Some(path) = read_variable(variable) {
            return format!("{} ({variable}) has no certificate in PEM format", path.display());
        }
    }
    "this system has no certificates of authorities".to_owned()
}

/// Returns advice for a user whose system has no usable certificate authorities.
pub fn advise_on_certificates() -> String {
    let variables = [FILE_VARIABLE, FOLDER_VARIABLE];
    match variables.into_iter().find(|variable| read_variable(variable).is_some()) {
        Some(variable) => {
            format!("Correct {variable}, or unset it to use the system's certificates")
        }
        None => "Install the package ca-certificates".to_owned(),
    }
}

/// Describes the problem if `SSL_CERT_FILE` is set but names no readable file.
pub fn describe_unreadable_file() -> Option<String> {
    let path = read_variable(FILE_VARIABLE)?;
    if path.as_os_str().is_empty() {
        return Some(format!("{FILE_VARIABLE} is set but empty"));
    }
    let error = read_first_byte(&path).err()?;
    Some(format!("cannot read {} ({FILE_VARIABLE}): {}", path.display(), explain_io(&error)))
}

fn read_variable(name: &str) -> Option<PathBuf> {
    if cfg!(target_os = "macos") { None } else { env::var_os(name).map(PathBuf::from) }
}

/// A folder can be opened, so only reading shows whether a path is a file.
fn read_first_byte(path: &Path) -> io::Result<usize> {
    File::open(path)?.read(&mut [0])
}
