//! Finding the API token, which must never be shown.

use std::fs;
use std::path::Path;

use dropscale::config::{Environment, Flags, token};
use secrecy::ExposeSecret;

use crate::cloud::server::{Server, ok};
use crate::commands::program;

const FILE: &str = "dop_v1_from_file";

fn with_file(path: &Path) -> Flags {
    Flags { token_file: Some(path.to_owned()), ..Flags::default() }
}

fn in_context(context: &str) -> Flags {
    Flags { context: Some(context.to_owned()), ..Flags::default() }
}

fn write(path: &Path, text: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
    #[cfg(unix)]
    {
        use std::os::unix::fs::PermissionsExt;
        fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
    }
}

const DOCTL: &str = "access-token: dop_v1_default\nauth-contexts:\n  work: dop_v1_work\n  empty: \
                     \"\"\ncontext: default\n";

#[test]
fn token_sources_have_a_precedence() {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("token");
    write(&path, &format!("{FILE}\n"));
    write(&home.path().join(".config/doctl/config.yaml"), DOCTL);
    let mut variables = vec![
        ("DIGITALOCEAN_ACCESS_TOKEN", "dop_v1_first"),
        ("DIGITALOCEAN_TOKEN", "dop_v1_second"),
        ("API_TOKEN", "dop_v1_third"),
    ];
    let secret = |flags: &Flags, environment: &Environment| {
        let token = token(flags, environment).unwrap();
        (token.secret.expose_secret().to_owned(), token.origin)
    };
    let environment = Environment::new(home.path(), variables.clone());
    assert_eq!(
        secret(&with_file(&path), &environment),
        (FILE.to_owned(), format!("file {}", path.display()))
    );
    assert_eq!(secret(&in_context("Work"), &environment).0, "dop_v1_work");
    while !variables.is_empty() {
        let environment = Environment::new(home.path(), variables.clone());
        let (secret, origin) = secret(&Flags::default(), &environment);
        assert_eq!(
            (secret.as_str(), origin),
            (variables[0].1, format!("environment variable {}", variables[0].0))
        );
        variables.remove(0);
    }
    let (value, origin) = secret(&Flags::default(), &Environment::new(home.path(), []));
    assert_eq!(value, "dop_v1_default");
    assert!(origin.starts_with("doctl context \"default\" in "), "{origin}");
    let environment = Environment::new(home.path(), [("DIGITALOCEAN_CONTEXT", "work")]);
    assert_eq!(secret(&Flags::default(), &environment).0, "dop_v1_work");
    write(
        &home.path().join(".config/doctl/config.yaml"),
        &DOCTL.replace("context: default", "context: work"),
    );
    assert_eq!(secret(&Flags::default(), &Environment::new(home.path(), [])).0, "dop_v1_work");
}

#[test]
fn a_rejected_token_is_only_replaced_by_one_of_the_same_context() {
    let home = tempfile::tempdir().unwrap();
    let path = crate::launcher::config_folder(home.path()).join("doctl/config.yaml");
    write(&path, DOCTL);
    let changed = DOCTL
        .replace("dop_v1_default", "dop_v1_renewed")
        .replace("context: default", "context: work");
    // A second write would empty the file while the program reads it.
    let renewal = std::sync::Once::new();
    let server = Server::start(move |_, _| {
        renewal.call_once(|| write(&path, &changed));
        ok(401, b"{}")
    });
    let mut command = program(home.path(), &server.address, &["status"]);
    assert_eq!(command.env_remove("API_TOKEN").output().unwrap().status.code(), Some(4));
    let asked = server.asked();
    let requests_with = |token| asked.iter().filter(|asked| asked.headers.contains(token)).count();
    assert!(
        requests_with("dop_v1_default") > 0 && requests_with("dop_v1_renewed") > 0,
        "{asked:#?}"
    );
    assert_eq!(requests_with("dop_v1_work"), 0, "that is another account");
}

#[test]
fn a_missing_token_is_reported_with_all_ways_to_provide_one() {
    let home = tempfile::tempdir().unwrap();
    let error =
        token(&Flags::default(), &Environment::new(home.path(), [])).unwrap_err().to_string();
    for way in [
        "--token-file",
        "DIGITALOCEAN_ACCESS_TOKEN",
        "DIGITALOCEAN_TOKEN",
        "API_TOKEN",
        "doctl auth init",
    ] {
        assert!(error.contains(way), "{error}");
    }
    let error =
        token(&in_context("work"), &Environment::new(home.path(), [])).unwrap_err().to_string();
    assert!(error.contains("doctl has no configuration"), "{error}");
    // doctl is installed, but has never logged in.
    for text in [
        "",
        "---\n",
        "context: default\n",
        "access-token: \"\"\n",
        "auth-contexts:\n",
        "auth-contexts: {}\n",
        "auth-contexts: null\n",
    ] {
        write(&home.path().join(".config/doctl/config.yaml"), text);
        let error =
            token(&Flags::default(), &Environment::new(home.path(), [])).unwrap_err().to_string();
        assert!(error.starts_with("no API token found."), "{text:?}: {error}");
    }
}

#[test]
fn a_current_context_without_a_token_is_named() {
    let home = tempfile::tempdir().unwrap();
    let text = DOCTL.replace("context: default", "context: empty");
    write(&home.path().join(".config/doctl/config.yaml"), &text);
    let error = token(&Flags::default(), &Environment::new(home.path(), [])).unwrap_err();
    assert!(error.to_string().contains("current context \"empty\" has no token"), "{error}");

    let output = crate::launcher::dropscale(home.path())
        .env("XDG_CONFIG_HOME", home.path().join(".config"))
        .args(["status", "--output", "text"])
        .output()
        .unwrap();
    let error = String::from_utf8(output.stderr).unwrap();
    assert!(error.contains("current context \"empty\" has no token"), "{error}");
}

#[test]
fn a_token_is_found_in_text_as_people_paste_it() {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("token");
    for text in [
        "dop_v1_x \r\n",
        "\n  dop_v1_x\n",
        "\u{feff}dop_v1_x",
        "\"dop_v1_x\"\n",
        "# production\ndop_v1_x\n",
        "DO_TOKEN=dop_v1_x",
        "export API_TOKEN='dop_v1_x' # production",
        "SECRET=other\nDIGITALOCEAN_TOKEN=dop_v1_x\n",
    ] {
        write(&path, text);
        let found = token(&with_file(&path), &Environment::new(home.path(), []));
        assert_eq!(found.unwrap().secret.expose_secret(), "dop_v1_x", "{text:?}");
    }
    let quoted = Environment::new(home.path(), [("API_TOKEN", "\"dop_v1_x\"")]);
    assert_eq!(token(&Flags::default(), &quoted).unwrap().secret.expose_secret(), "dop_v1_x");
}

#[test]
fn text_that_cannot_be_a_token_is_rejected_and_never_shown() {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("token");
    for text in [
        "",
        "\n\n",
        "dop_v1_hush\ndop_v1_hush\n",
        "dop_v1_hush x",
        "${dop_v1_hush}",
        "A=dop_v1_hush\nB=dop_v1_hush\n",
        "<dop_v1_hush>",
        "dop_v1_hush\u{fffd}",
        "dop_v1_hush\u{0}",
    ] {
        write(&path, text);
        let error = token(&with_file(&path), &Environment::new(home.path(), [])).unwrap_err();
        assert!(error.to_string().contains("does not contain a valid token"), "{text:?}: {error}");
        assert!(!format!("{error} {error:?}").contains("hush"));
    }
    write(&path, &"x".repeat(5000));
    assert!(
        token(&with_file(&path), &Environment::new(home.path(), []))
            .unwrap_err()
            .to_string()
            .contains("larger than 4 KiB")
    );
    let error = token(&with_file(&home.path().join("absent")), &Environment::new(home.path(), []))
        .unwrap_err();
    assert!(
        error.to_string().contains("cannot read the token file")
            && error.to_string().contains("absent"),
        "{error}"
    );

    let environment = Environment::new(home.path(), [("API_TOKEN", "dop_v1_hush")]);
    let found = token(&Flags::default(), &environment).unwrap();
    assert!(!format!("{found:?} {environment:?}").contains("hush"));
}

#[test]
fn an_invalid_doctl_configuration_is_reported_without_quoting_it() {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join(".config/doctl/config.yaml");
    for broken in [
        "access-token: [dop_v1_hush\n",
        "access-token: {a: dop_v1_hush}\n",
        "- dop_v1_hush\n",
        "\tdop_v1_hush: :",
    ] {
        write(&path, broken);
        let error = token(&Flags::default(), &Environment::new(home.path(), [])).unwrap_err();
        assert!(
            error.to_string().contains("cannot parse doctl's configuration"),
            "{broken:?}: {error}"
        );
        assert!(!format!("{error} {error:?}").contains("hush"), "{error}");
    }
    write(&path, DOCTL);
    let error =
        token(&in_context("wrok"), &Environment::new(home.path(), [])).unwrap_err().to_string();
    assert!(
        error.contains("no token for the context \"wrok\"")
            && error.contains("did you mean \"work\"?"),
        "{error}"
    );
    assert!(token(&in_context("empty"), &Environment::new(home.path(), [])).is_err());
    assert!(!error.contains("dop_v1"), "{error}");
}

#[cfg(unix)]
#[test]
fn a_token_file_that_other_users_can_read_causes_a_warning() {
    use std::os::unix::fs::PermissionsExt;
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("token");
    write(&path, FILE);
    let warnings = |mode| {
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        token(&with_file(&path), &Environment::new(home.path(), [])).unwrap().warnings
    };
    assert!(warnings(0o600).is_empty() && warnings(0o400).is_empty());
    for mode in [0o644, 0o604] {
        assert!(warnings(mode)[0].contains("chmod 600"), "{mode:o}");
    }
}

#[test]
fn a_token_that_may_be_of_another_team_than_intended_gets_a_warning() {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join(".config/doctl/config.yaml");
    let warnings = |variables: &[(&str, &str)]| {
        let warnings = token(&Flags::default(), &Environment::new(home.path(), variables.to_vec()))
            .unwrap()
            .warnings;
        assert!(!warnings.concat().contains("dop_v1"), "{warnings:?}");
        warnings.concat()
    };
    write(&path, DOCTL);
    let own = ("DIGITALOCEAN_TOKEN", "dop_v1_own");
    for (variables, expected) in [
        (&[own, ("DIGITALOCEAN_CONTEXT", "work")][..], "not that of the doctl context \"work\""),
        (&[own, ("DIGITALOCEAN_CONTEXT", "dop_v1_misplaced")], "and ignoring DIGITALOCEAN_CONTEXT"),
        (
            &[own, ("DIGITALOCEAN_ACCESS_TOKEN", "dop_v1_first")],
            "not the different one in DIGITALOCEAN_TOKEN",
        ),
        (&[("DIGITALOCEAN_TOKEN", " ")], "DIGITALOCEAN_TOKEN is set but empty"),
    ] {
        assert!(warnings(variables).contains(expected), "{variables:?}: {}", warnings(variables));
    }
    assert_eq!(warnings(&[own]), "");
    assert_eq!(warnings(&[("API_TOKEN", "dop_v1_work"), ("DIGITALOCEAN_CONTEXT", "work")]), "");
    write(&path, &DOCTL.replace("context: default", "context: work"));
    assert!(warnings(&[own]).contains("--context work"), "after `doctl auth switch`");
}

#[test]
fn an_empty_api_address_gets_a_warning_if_the_real_api_takes_its_place() {
    let home = tempfile::tempdir().unwrap();
    let load = |api_url: Option<&str>, variable| {
        let environment = Environment::new(home.path(), [("DIGITALOCEAN_API_URL", variable)]);
        let flags = Flags { api_url: api_url.map(str::to_owned), ..Flags::default() };
        dropscale::config::load_existing(&flags, &environment).map(|config| config.warnings)
    };
    for empty in ["", " ", "\"\""] {
        let warnings = load(None, empty).unwrap().concat();
        assert!(
            warnings.contains("DIGITALOCEAN_API_URL is set but empty")
                && warnings.contains("the real API")
        );
        assert!(load(Some("http://localhost:1"), empty).unwrap().is_empty());
    }
    assert!(
        load(Some(""), "").is_err()
            && dropscale::config::parse_str("api_url = ''", "config.toml").is_err()
    );
    // Without a token, no request can be sent.
    for arguments in [&["init", "--yes"][..], &["history"]] {
        let output = program(home.path(), "", arguments).env_remove("API_TOKEN").output().unwrap();
        let err = String::from_utf8(output.stderr).unwrap();
        assert!(err.contains("is set but empty") && err.contains("no API token found"), "{err}");
    }
}
