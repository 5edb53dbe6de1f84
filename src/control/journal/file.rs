//! The journal file and its rotated predecessors. Each line is written with one call to a file
//! opened for appending, so that several processes can write simultaneously.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;
use rustix::io::Errno;

/// The size at which the file is rotated.
const MAX_BYTES: u64 = 1 << 20;

/// How many rotated files are kept.
const MAX_OLD_FILES: usize = 4;

/// The path of the journal in dropscale's state folder.
pub fn path(folder: &Path) -> PathBuf {
    folder.join("journal.jsonl")
}

/// All files of a journal, oldest first.
pub fn all(path: &Path) -> impl Iterator<Item = PathBuf> {
    (1..=MAX_OLD_FILES).rev().map(|age| old(path, age)).chain([path.to_owned()])
}

/// Returns true once each rotation deletes the oldest file.
pub fn is_full(path: &Path) -> bool {
    old(path, MAX_OLD_FILES).exists()
}

fn old(path: &Path, age: usize) -> PathBuf {
    let mut name = OsString::from(path);
    name.push(format!(".{age}"));
    name.into()
}

/// Appends a line. Creates folder and file if necessary.
pub fn append(path: &Path, line: &str) -> io::Result<()> {
    let mut file = match open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            make_folder(path)?;
            open(path)?
        }
        other => other?,
    };
    let size = file.metadata()?.len();
    if size + line.len() as u64 >= MAX_BYTES {
        rotate(path)?;
        file = open(path)?;
    }

    // A line that was cut off must not damage this one.
    let start = if ends_with_newline(&mut file)? { "" } else { "\n" };
    write_at_once(&mut file, format!("{start}{line}\n").as_bytes())
}

fn write_at_once(file: &mut File, bytes: &[u8]) -> io::Result<()> {
    loop {
        match file.write(bytes) {
            Ok(written) if written == bytes.len() => return Ok(()),
            // Don't write the rest, because another process may have appended since.
            Ok(_) => {
                return Err(io::Error::new(
                    io::ErrorKind::StorageFull,
                    "only a part was written; the disk may be full",
                ));
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

fn ends_with_newline(file: &mut File) -> io::Result<bool> {
    if file.metadata()?.len() == 0 {
        return Ok(true);
    }
    file.seek(SeekFrom::End(-1))?;
    let mut last = [0];
    file.read_exact(&mut last)?;
    Ok(last == *b"\n")
}

/// Renames the file and deletes the oldest one. Only one process does this at a time; the others
/// keep writing.
fn rotate(path: &Path) -> io::Result<()> {
    let lock = open(&path.with_extension("lock"))?;
    // Some network drives cannot lock files. Rotate without a lock there.
    if matches!(lock.try_lock(), Err(TryLockError::WouldBlock)) {
        return Ok(());
    }

    let result = rotate_locked(path);
    // Unlock explicitly, because a child process that is starting may share the open file.
    let _ = lock.unlock();
    result
}

fn rotate_locked(path: &Path) -> io::Result<()> {
    // If the file is small or missing, another process has just rotated it.
    let size = match fs::metadata(path) {
        Ok(metadata) => metadata.len(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    if size < MAX_BYTES / 2 {
        return Ok(());
    }

    for age in (1..MAX_OLD_FILES).rev() {
        rename_if_exists(&old(path, age), &old(path, age + 1))?;
    }
    rename_if_exists(path, &old(path, 1))
}

fn rename_if_exists(from: &Path, to: &Path) -> io::Result<()> {
    match fs::rename(from, to) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Opens a file that only its owner can read, and creates it if necessary. Refuses a symbolic link,
/// which could redirect the records and the change of mode to any file.
fn open(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options
        .read(true)
        .append(true)
        .create(true)
        .mode(0o600)
        .custom_flags(OFlags::NOFOLLOW.bits().cast_signed());
    let file = options.open(path).map_err(|error| match Errno::from_io_error(&error) {
        Some(Errno::LOOP) => io::Error::other("it is a symbolic link"),
        _ => error,
    })?;

    let metadata = file.metadata()?;
    if is_open_to_others(&metadata) {
        file.set_permissions(fs::Permissions::from_mode(0o600))?;
    }
    Ok(file)
}

fn is_open_to_others(metadata: &fs::Metadata) -> bool {
    metadata.permissions().mode() & 0o077 != 0
}

fn make_folder(path: &Path) -> io::Result<()> {
    let Some(folder) = path.parent() else { return Ok(()) };
    fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)
}

/// Makes the journal's folder private, unless it is a link: systemd links to the folder of a
/// service.
pub fn make_folder_private(path: &Path) {
    let Some(folder) = path.parent() else { return };
    if fs::symlink_metadata(folder)
        .is_ok_and(|metadata| metadata.is_dir() && is_open_to_others(&metadata))
    {
        // If the folder belongs to another user, the file is still private.
        let _ = fs::set_permissions(folder, fs::Permissions::from_mode(0o700));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(path: &Path) -> Vec<String> {
        fs::read_to_string(path).unwrap().lines().map(str::to_owned).collect()
    }

    #[test]
    fn a_damaged_line_does_not_damage_the_next() {
        let home = tempfile::tempdir().unwrap();
        let path = path(&home.path().join("state/dropscale"));
        append(&path, "one").unwrap();
        let mut file = open(&path).unwrap();
        file.write_all(b"tw").unwrap();
        append(&path, "three").unwrap();
        append(&path, "four").unwrap();
        assert_eq!(lines(&path), ["one", "tw", "three", "four"]);
    }

    #[test]
    fn the_oldest_file_is_deleted_when_the_journal_grows() {
        let home = tempfile::tempdir().unwrap();
        let path = path(home.path());
        let long = "x".repeat(200_000);
        for number in 0..50 {
            append(&path, &format!("{number} {long}")).unwrap();
        }
        let kept: Vec<PathBuf> = all(&path).filter(|path| path.exists()).collect();
        assert_eq!(kept.len(), MAX_OLD_FILES + 1);
        assert!(kept.iter().all(|path| fs::metadata(path).unwrap().len() <= MAX_BYTES));
        let numbers: Vec<usize> = kept
            .iter()
            .flat_map(|path| lines(path))
            .map(|line| line.split(' ').next().unwrap().parse().unwrap())
            .collect();
        assert_eq!(numbers.last(), Some(&49));
        assert!(numbers.windows(2).all(|pair| pair[0] + 1 == pair[1]), "{numbers:?}");
    }

    #[test]
    fn folder_and_file_are_made_private() {
        let home = tempfile::tempdir().unwrap();
        let path = path(&home.path().join("dropscale"));
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        append(&path, "one").unwrap();
        assert_eq!((mode(&path), mode(path.parent().unwrap())), (0o600, 0o700));
        fs::set_permissions(&path, fs::Permissions::from_mode(0o666)).unwrap();
        fs::set_permissions(path.parent().unwrap(), fs::Permissions::from_mode(0o777)).unwrap();
        make_folder_private(&path);
        append(&path, "two").unwrap();
        assert_eq!((mode(&path), mode(path.parent().unwrap())), (0o600, 0o700));
    }

    #[test]
    fn symbolic_links_are_not_followed() {
        let home = tempfile::tempdir().unwrap();
        let path = path(home.path());
        let other = home.path().join("other");
        fs::write(&other, "unchanged").unwrap();
        fs::set_permissions(&other, fs::Permissions::from_mode(0o644)).unwrap();
        std::os::unix::fs::symlink(&other, &path).unwrap();
        assert_eq!(append(&path, "one").unwrap_err().to_string(), "it is a symbolic link");
        let mode = fs::metadata(&other).unwrap().permissions().mode() & 0o777;
        assert_eq!((fs::read_to_string(&other).unwrap().as_str(), mode), ("unchanged", 0o644));
    }

    #[test]
    fn a_missing_file_can_be_rotated() {
        let home = tempfile::tempdir().unwrap();
        rotate(&path(home.path())).unwrap();
    }

    #[test]
    fn lines_of_several_writers_stay_complete() {
        let home = tempfile::tempdir().unwrap();
        let path = path(home.path());
        std::thread::scope(|scope| {
            for writer in 0..4 {
                let path = &path;
                scope.spawn(move || {
                    for number in 0..100 {
                        append(path, &format!("{writer}-{number}-{}", "y".repeat(4000))).unwrap();
                    }
                });
            }
        });
        let all: Vec<String> =
            all(&path).filter(|path| path.exists()).flat_map(|path| lines(&path)).collect();
        let all: Vec<String> = all.into_iter().filter(|line| !line.is_empty()).collect();
        let whole = |line: &&String| line.matches('y').count() == 4000 && line.ends_with('y');
        assert_eq!((all.len(), all.iter().filter(whole).count()), (400, 400));
    }
}
