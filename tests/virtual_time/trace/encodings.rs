//! Files in other encodings than UTF-8, and files that are not text.

use dropscale::io::trace::{self, Trace, TraceOptions};
use encoding_rs::WINDOWS_1252;

use super::{rates, read};

const LOG: &str = "a - - [02/Mar/2026:10:00:07 +0000] \"GET /für HTTP/1.1\" 200 5\n";

fn read_bytes(bytes: &[u8]) -> Result<Trace, String> {
    let read = trace::read(bytes, &TraceOptions::default());
    read.map(|(trace, _)| trace).map_err(|error| error.to_string())
}

fn read_windows_1252(text: &str) -> Result<Trace, String> {
    read_bytes(&WINDOWS_1252.encode(text).0)
}

#[test]
fn all_encodings_give_the_same_trace() {
    let table = "Zeit;Zugriffe für web\r\n2026-03-02 10:00;1200\r\n2026-03-02 10:01;1800\r\n";
    for text in [table, &LOG.repeat(3)] {
        let marked = format!("\u{feff}{text}");
        for bytes in [
            marked.as_bytes().to_vec(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            WINDOWS_1252.encode(text).0.into_owned(),
        ] {
            assert_eq!(read_bytes(&bytes), Ok(read(text).unwrap()), "{bytes:?}");
        }
    }
}

#[test]
fn characters_that_windows_1252_loses_change_no_number() {
    for text in [
        "Heure;Requêtes\n2026-03-02 10:00;1\u{a0}200\n2026-03-02 10:01;1\u{a0}800\n",
        "Zeit;Zugriffe\n2026-03-02 10:00;1’200\n2026-03-02 10:01;1’800\n",
        "Zeit;rps\n2. März 2026 10:00;20\n2.\u{a0}März\u{a0}2026 10:01;30\n",
        "time (µs),rps\n0,20\n60000000,30\n",
    ] {
        let trace = read_windows_1252(text).unwrap();
        assert_eq!(rates(&trace), [20.0, 30.0], "{text}");
        assert_eq!(trace, read(text).unwrap(), "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_file_in_windows_1252_gives_the_same_trace_or_is_refused_for_its_encoding() {
    let titles = [
        "Requêtes_/_s",
        "requests_per_second",
        "requests_per_minute",
        "web_rps",
        "_rps_",
        "response_time;rps",
        "Accès",
        "Zugriffe_für_web",
    ];
    let cells = ["9000", "9000\u{a0}", "9.0\u{a0}K", "9\u{a0}000"];
    let mut refusals = 0;
    for title in titles {
        for (gap, cell) in
            [" ", "\u{a0}", "–", "“"].into_iter().flat_map(|gap| cells.map(|cell| (gap, cell)))
        {
            let values = vec![cell; title.split(';').count()].join(";");
            let title = title.replace('_', gap);
            let text =
                format!("Date;{title}\n2026-03-02 10:00;{values}\n2026-03-02 10:05;{values}\n");
            match read_windows_1252(&text) {
                Err(error) if error.ends_with("Save the file as UTF-8") => refusals += 1,
                trace => assert_eq!(trace, read_bytes(text.as_bytes()), "{text}"),
            }
        }
    }
    assert!(refusals > 0);
}

#[test]
fn other_files_are_refused_but_a_log_may_have_a_few_control_characters() {
    let mut compressed = vec![0; 2000];
    fastrand::Rng::with_seed(1).fill(&mut compressed);
    for bytes in [&b"PK\x03\x04\x14\0\x06\0"[..], b"\x1f\x8b\x08\0\0\0\0\0", &compressed] {
        assert!(read_bytes(bytes).unwrap_err().starts_with("this is not a text file"));
    }

    let log = LOG.repeat(10);
    assert_eq!(read(&format!("\0\0\x16\x03\x01\n{log}")), Ok(read(&log).unwrap()));
}

#[test]
fn text_beside_packed_data_is_refused() {
    let rows = (0..40).map(|minute| format!("2026-03-02 10:{minute:02},20\n"));
    let table = format!("time,rps\n{}", rows.collect::<String>());
    let zip = [b"PK\x03\x04\x0a\0\0\0\0\0\x07\0\0\0web.csv", table.as_bytes(), b"PK\x01\x02"];
    let mut files = vec![zip.concat()];

    let gzip = &b"\x1f\x8b\x08\0\0\0\0\0\0\x03\x4b\x04\0"[..];
    // The longer texts go beyond the part of a file that reveals its format.
    let note = format!("{}\n", "x".repeat(70_000));
    for packed in [gzip, b"\x28\xb5\x2f\xfd\x04X", b"\xfd7zXZ\0\0\x04", b"BZh91AY&SY\x8c"] {
        for text in [LOG.repeat(30), LOG.repeat(30) + &note, table.clone() + &note] {
            files.push([text.as_bytes(), packed].concat());
        }
    }
    files.push([LOG.repeat(30).trim_end().as_bytes(), gzip].concat());

    for (index, file) in files.iter().enumerate() {
        let error = read_bytes(file).err().unwrap_or_default();
        assert!(error.contains("unpack a compressed file"), "{index}: {error}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn long_lines_do_not_hide_the_separators() {
    let note = "x".repeat(70_000);
    for (titles, line_end) in [("note", "\n"), (&note, "\n"), ("note", "\r"), (&note, "\r")] {
        let rows = format!("2026-03-02 10:00;20;{note}\n2026-03-02 10:01;30;{note}\n");
        let text = format!("time;rps;{titles}\n{rows}").replace('\n', line_end);
        assert_eq!(read(&text).map(|trace| rates(&trace)), Ok(vec![20.0, 30.0]), "{line_end:?}");
    }
}

#[test]
fn a_row_that_never_ends_is_refused() {
    let line = format!("{}\n", "x".repeat(1000));
    let text = format!("time,rps\n2026-03-02 10:00,20\n2026-03-02 10:01,\"{}", line.repeat(2200));
    let error = read(&text).unwrap_err().to_string();
    assert!(error.starts_with("line 3: this row is larger than 2 MiB"), "{error}");
}
