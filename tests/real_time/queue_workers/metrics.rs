//! The user's own metrics, from real programs.

use std::os::unix::fs::PermissionsExt;

#[test]
fn settings_are_read_as_people_write_them_and_programs_are_found_beside_the_configuration() {
    let (api, home) = (crate::simulated_api::Api::new(0, 0.25), tempfile::tempdir().unwrap());
    let folder = home.path().join("etc");
    std::fs::create_dir(&folder).unwrap();
    let write = |name: &str, text: &str| {
        std::fs::write(folder.join(name), text).unwrap();
        std::fs::set_permissions(folder.join(name), std::fs::Permissions::from_mode(0o700))
            .unwrap();
    };
    write("count.sh", "#!/bin/sh\necho 33%\n");
    write("true", "#!/bin/sh\nexit 1\n");
    let metric = |name: &str, program: &str| {
        format!("metrics.{name} = {{ command = '{program}', per_droplet = '8' }}\n")
    };
    let metrics =
        [metric("a", "./count.sh"), metric("b", "count.sh"), metric("c", "~/etc/count.sh")]
            .concat();
    let cluster = "[clusters.web]\nload_balancer = 'false'\nfast_path = 'false'\nclone.drain = \
                   './count.sh'\nclone.check = 'true'\n";
    write("config.toml", &format!("{cluster}{metrics}"));
    let config = folder.join("config.toml");
    let mut status = crate::commands::program(
        home.path(),
        &api.url,
        &["status", "-o", "text", "--config", config.to_str().unwrap()],
    );
    let output = status.env_remove("LOAD_BALANCER").env("PATH", "/usr/bin:/bin").output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(
        text.contains("1 → 5: a/droplet 33")
            && !text.contains("cannot rely")
            && !text.contains("unhealthy"),
        "{text}"
    );
}
