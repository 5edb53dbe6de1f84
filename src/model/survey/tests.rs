use proptest::prelude::*;

use super::*;

/// nginx and gunicorn as enabled services, with nothing on the disk.
const STATELESS: &str = include_str!("../../../tests/scripts/surveys/stateless.txt");

fn forwarding() -> Forwarding {
    Forwarding {
        site: Some(Endpoint { port: 80, uses_tls: false }),
        health_check: Some(HealthCheck {
            protocol: "http".to_owned(),
            port: 80,
            path: "/".to_owned(),
        }),
        offers_https: true,
        certificate_names: ["shop.example.com", "a.com", "www.a.com", "*.b.com"]
            .map(str::to_owned)
            .to_vec(),
        uses_proxy_protocol: false,
        is_planned: false,
    }
}

fn judge_behind(forwarding: &Forwarding, output: &str) -> SurveyReport {
    judge_base(&Facts::parse(output.lines()), &Droplet::example(1, "web-1"), Some(forwarding))
}

fn judge(output: &str) -> SurveyReport {
    judge_behind(&forwarding(), output)
}

/// Replaces the stateless site's visit with lines, which semicolons separate.
fn visited(lines: &str) -> String {
    STATELESS.replace("visit shop.example.com / 200 own", &lines.replace("; ", "\n"))
}

fn evidence(report: &SurveyReport) -> String {
    let all: Vec<&str> = report.findings.iter().map(|finding| finding.evidence.as_str()).collect();
    all.join("; ")
}

/// Adds lines, which semicolons separate, to the stateless site.
#[track_caller]
fn assert_finds(lines: &str, expected: &str) {
    let report = judge(&format!("{STATELESS}\n{}", lines.replace("; ", "\n")));
    assert_eq!(evidence(&report), expected, "{lines}");
}

#[track_caller]
fn assert_harmless(lines: &str) {
    assert_finds(lines, "");
}

#[test]
fn a_stateless_site_passes_every_topic() {
    let report = judge(STATELESS);
    assert_eq!(report.passed.len(), 7, "{report:?}");
    assert_eq!(report.passed[&Topic::Starts], "gunicorn and nginx start at boot");
}

#[test]
fn what_was_not_seen_never_passes() {
    for end in STATELESS.lines().filter(|line| line.starts_with("done")) {
        let report = judge(&STATELESS.replace(end, ""));
        assert!(
            report.findings.is_empty() && report.gaps.len() == 1 && report.passed.len() < 7,
            "{end}: {report:?}"
        );
    }
    assert!(judge("user 0").passed.is_empty());

    let without_root = judge(&STATELESS.replace("user 0", "user 1000"));
    assert_eq!(
        without_root.passed.into_keys().collect::<Vec<_>>(),
        [Topic::Https, Topic::HealthCheck]
    );
}

#[test]
fn local_data_is_found() {
    assert_finds(
        "process 30 1 105 postgres /; process 31 30 105 postgres /; size 31 1200000000",
        "PostgreSQL runs here, with 1.2 GB",
    );
    assert_finds(
        "process 30 1 999 mysqld /system.slice/docker-abc.scope; container abc always /db",
        "MySQL runs in the container db",
    );
    assert_finds(
        "process 30 1 106 redis-server /; saved-keys 30 2",
        "Redis runs here, and saves 2 keys",
    );
    assert_finds(
        "sqlite /var/www/shop/my shop.db; files 1 1 other 33 /var/www/shop",
        "/var/www/shop/my shop.db is an SQLite database",
    );
    assert_finds(
        "sqlite /var/lib/docker/volumes/shop/_data/production.sqlite3",
        "production.sqlite3 in the volume shop is an SQLite database",
    );
    assert_finds(
        "files 4 0 other 0 /srv/uploads/big; files 3 0 other 0 /srv/uploads",
        "/srv/uploads got 7 files in 30 days",
    );
    assert_finds(
        "files 5 2 other 33 /var/lib/shop/orders",
        "/var/lib/shop/orders got 2 files in 30 days",
    );
    assert_finds(
        "files 3 3 session 33 /var/lib/php/sessions",
        "/var/lib/php/sessions got 3 sessions in 30 days",
    );
    assert_finds(
        "layer /var/lib/containerd/1/fs; files 1 1 other 0 /var/lib/containerd/1/fs/app/uploads",
        "/app/uploads in a container got 1 file in 30 days",
    );
}

#[test]
fn caches_logs_and_deployments_are_no_data() {
    assert_harmless("process 30 1 106 redis-server /; saved-keys 30 0");
    assert_harmless("sqlite /var/lib/fail2ban/fail2ban.sqlite3; sqlite /var/backups/shop.db");
    assert_harmless(
        "files 9 9 other 33 /var/www/shop/page_cache; files 9 9 other 33 /var/www/shop/logs",
    );
    assert_harmless(
        "files 9 0 other 33 /var/www/shop/media; files 9 9 other 33 /var/www/shop/static/media",
    );
    assert_harmless("files 1 1 other 0 /root/notes; files 9 9 other 33 /var/lib/nginx/proxy");
}

#[test]
fn any_new_file_on_a_clone_is_data() {
    let output = "user 0\nfiles 2 2 other 0 /srv/x/ledger\nfiles 9 9 other 0 \
                  /var/lib/cloud/data\ndone files";
    let report = judge_clone(&Facts::parse(output.lines()));
    assert_eq!(evidence(&report), "/srv/x/ledger got 2 files since the clone was created");
}

#[test]
fn only_a_redirect_that_returns_is_a_loop() {
    let found = "nginx redirects a.com to itself on port 80";
    assert_finds("visit a.com / 301 own https://a.com/", found);
    assert_finds("visit a.com / 308 own https://a.com:443", found);
    assert_finds(
        "visit a.com / 302 own /login; visit a.com /login 301 own https://a.com/login",
        found,
    );
    assert_finds(
        "visit a.com / 301 own https://www.a.com/; visit www.a.com / 301 own https://a.com/",
        found,
    );
    assert_harmless("visit a.com / 301 own https://www.a.com/; visit www.a.com / 200 own");
    assert_harmless("visit a.com / 302 own https://a.com/en/");
    assert_harmless("visit a.com / 302 own https://a.com/?");
}

#[test]
fn a_health_check_must_reach_the_application() {
    assert_finds("health 200 default", "GET / without a domain gets a default page");
    assert_finds(
        "health 308 own https://10.0.0.2/",
        "GET / without a domain is redirected to HTTPS",
    );
    assert_finds("health 400 own", "GET / without a domain gets status 400");
    let report = judge(&STATELESS.replace("/ 200", "/ 502"));
    assert_eq!(
        evidence(&report),
        "GET / without a domain passes, but shop.example.com gets status 502"
    );
}

#[test]
fn a_placeholder_is_found_while_the_application_works() {
    let front = "health-is-front-page";
    assert_finds(
        &format!("health 200 file; {front}"),
        "GET / without a domain gets another site than shop.example.com",
    );
    assert_harmless("health 200 file");
    assert_harmless(&format!("health 200 own; {front}"));
    assert_harmless(&format!("health 200 signal; {front}"));
    assert_harmless(&format!("health 200 file; {front}; visit a.com / 200 file"));
}

#[test]
fn a_name_of_the_site_that_the_certificate_lacks_is_found() {
    let to_www = "visit shop.example.com / 301 own https://www.shop.example.com/";
    let to_other = "visit shop.example.com / 301 own https://c.com/";
    let from_www = "visit www.b.com / 200 own; other b.com / 301 own https://www.b.com/";
    for (lines, expected) in [
        (
            format!("{to_www}; visit www.shop.example.com / 200 own"),
            "www.shop.example.com, to which shop.example.com redirects",
        ),
        (
            format!("{to_other}; other c.com / 302 own /login; name c.com"),
            "c.com, to which shop.example.com redirects",
        ),
        (
            format!("{to_other}; other c.com / 200 own"),
            "c.com, to which shop.example.com redirects",
        ),
        (format!("{from_www}; name b.com"), "b.com, which redirects to www.b.com"),
        (
            "visit www.b.com / 200 own; other b.com / 200 own; name b.com; listener 10 *:443"
                .into(),
            "b.com, which this droplet serves beside www.b.com",
        ),
    ] {
        let report = judge(&visited(&lines));
        assert_eq!(evidence(&report), format!("the certificate lacks {expected}"));
        assert_eq!(report.uncovered_names, [expected.split(',').next().unwrap()]);
    }

    for lines in [
        from_www,
        to_other,
        &format!("{to_other}; other c.com / 200 file"),
        &format!("{to_other}; other c.com / 200 own; visit a.com / 200 own"),
        &format!("{to_www}; visit www.shop.example.com / 404 own"),
        "visit a.com / 301 own https://x.b.com/; other x.b.com / 200 own; name x.b.com",
        "visit a.com / 200 own; visit old.com / 301 own https://a.com/; name old.com; name a.com",
    ] {
        assert_eq!(evidence(&judge(&visited(lines))), "", "{lines}");
    }
}

#[test]
fn a_certificate_with_unknown_names_neither_passes_nor_fails() {
    let unknown = Forwarding { certificate_names: Vec::new(), ..forwarding() };
    let output = visited("visit c.com / 301 own https://www.c.com/; visit www.c.com / 200 own");
    let report = judge_behind(&unknown, &output);
    assert!(report.findings.is_empty() && report.gaps[0].topics == [Topic::Https], "{report:?}");
    assert!(judge_behind(&unknown, STATELESS).gaps.is_empty());
}

#[test]
fn the_scheme_only_matters_if_the_load_balancer_ends_https() {
    let output = format!("{STATELESS}site 1 default\nsite-scheme 1 /etc/nginx/proxy_params");
    assert_eq!(judge(&output).findings.len(), 1);

    let plain = Forwarding { offers_https: false, ..forwarding() };
    let encrypted =
        Forwarding { site: Some(Endpoint { port: 80, uses_tls: true }), ..forwarding() };
    for forwarding in [plain, encrypted] {
        assert_eq!(evidence(&judge_behind(&forwarding, &output)), "");
    }
}

#[test]
fn a_private_site_is_only_meant_for_a_load_balancer_that_exists() {
    let output =
        format!("{STATELESS}site 1 default\nsite-source 1 1\nsite-rule 1 private-site /etc/a");
    assert_eq!(evidence(&judge(&output)), "");

    let planned = Forwarding { is_planned: true, ..forwarding() };
    assert_eq!(
        evidence(&judge_behind(&planned, &output)),
        "nginx limits a page to the private network, in /etc/a"
    );
}

#[test]
fn a_redirect_of_some_paths_only_loops_if_the_load_balancer_ends_https() {
    let output = format!("{STATELESS}site 1 default\nsite-redirect 1 /srv/admin/.htaccess");
    assert_eq!(judge(&output).findings.len(), 1);

    let encrypted =
        Forwarding { site: Some(Endpoint { port: 80, uses_tls: true }), ..forwarding() };
    assert_eq!(evidence(&judge_behind(&encrypted, &output)), "");
}

/// Compares a droplet with its snapshot. Semicolons separate the lines.
fn compare(droplet: &str, lines: &str) -> SurveyReport {
    let output = format!("{droplet}\n{}", lines.replace("; ", "\n"));
    let mut report = SurveyReport::default();
    judge_changes(&Facts::parse(output.lines()), &mut report);
    report
}

#[test]
fn code_that_is_newer_than_the_snapshot_is_found() {
    let without_workdir = STATELESS.replace("workdir 20 /var/www/shop", "");
    for (droplet, lines, expected) in [
        (
            STATELESS,
            "changed 1 /var/www/shop; changed 2 /var/www/shop/a",
            "3 files of code in /var/www/shop",
        ),
        (
            STATELESS,
            "site 1 default; site-folder 1 /opt/blog/public; changed 1 /opt/blog/app",
            "1 file of code in /opt/blog",
        ),
        (
            STATELESS,
            "site 1 default; site-folder 1 /var/www/shop/dist; changed 1 /var/www/shop/dist",
            "1 file of code in /var/www/shop",
        ),
        (without_workdir.as_str(), "changed 1 /srv/shop", "1 file of code in /srv"),
    ] {
        let report = compare(droplet, lines);
        assert_eq!(evidence(&report), format!("{expected} changed after the snapshot"));
        assert!(report.gaps.is_empty(), "{report:?}");
    }
}

#[test]
fn what_an_application_generates_or_does_not_use_is_no_change() {
    for folder in [
        "/var/www/shop/storage/framework/views",
        "/var/www/shop/wp-content/uploads/css",
        "/var/www/shop/public/page-cache",
        "/var/www/shop.bak",
        "/root/scripts",
    ] {
        let report = compare(STATELESS, &format!("changed 9 {folder}; done changes"));
        assert_eq!(report.passed[&Topic::Snapshot], "found no newer code in /var/www/shop");
    }
}

#[test]
fn code_that_was_not_compared_never_passes() {
    let in_home = STATELESS.replace("/var/www/shop", "/home/deploy");
    let without_root = STATELESS.replace("user 0", "user 1000");
    for report in [
        compare(STATELESS, ""),
        compare(&in_home, "changed 1 /home/deploy/notes; done changes"),
        compare(&without_root, "done changes"),
    ] {
        assert!(report.findings.is_empty() && report.passed.is_empty(), "{report:?}");
        assert_eq!(report.gaps.len(), 1, "{report:?}");
    }
}

#[test]
fn code_that_handles_uploads_is_no_upload() {
    assert_harmless("files 2 2 other 0 /srv/shop/.next/server/app/api/upload");
    assert_harmless("files 2 2 other 0 /srv/shop/.next/standalone/.next/server/app/api/upload");
    assert_harmless("files 1 1 other 0 /srv/shop/src/upload; code 2 /srv/shop/src/upload");
    assert_harmless("files 5 0 other 0 /srv/shop/upload/icons; code 1 /srv/shop/upload");
    assert_harmless("files 1 0 other 0 /srv/shop/src/components/Upload");

    for folder in
        ["/.next/standalone/uploads", "/.output/public/uploads", "/dist/uploads", "/upload"]
    {
        assert_finds(
            &format!("files 3 3 other 0 /srv/shop{folder}; code 1 /srv/shop/upload"),
            &format!("/srv/shop{folder} got 3 files in 30 days"),
        );
    }
}

#[test]
fn what_nothing_starts_is_found() {
    let in_session = "process 40 39 0 node /user.slice/session-1.scope; listener 40 [::1]:3000";
    assert_finds(in_session, "node was started by hand");
    assert_harmless(&format!("{in_session}; label 40 editor"));

    let pm2 = "process 39 1 0 PM2 /user.slice/session-1.scope; enabled pm2-nodejs.service";
    assert_finds(
        &format!("{pm2}; {in_session}; pm2 39 forgotten root"),
        "pm2 does not restore its applications at boot for root",
    );
    assert_harmless(&format!("{pm2}; {in_session}; pm2 39 restored root"));
    assert_harmless(&format!("{pm2}; pm2 39 forgotten root"));
    assert_harmless(&format!(
        "process 39 1 0 PM2 /shop.service; enabled shop.service; {in_session}; pm2 39 forgotten root"
    ));

    let by_socket = "unit shop.service disabled own shop.socket; unit shop.socket";
    assert_finds(&format!("{by_socket} disabled own"), "shop.service runs, but is not enabled");
    assert_harmless(&format!("{by_socket} enabled own"));

    assert_finds("container abc no /web", "the container web does not restart at boot");
    assert_harmless("container abc no /web; starts-containers");
}

#[test]
fn what_keeps_the_load_balancer_out_is_found() {
    let blocked = "ufw does not allow port 80 from the private network";
    assert_finds("ufw allow 80 public any; ufw allow 443 any any; ufw deny any any any", blocked);
    assert_finds("ufw limit 80 any any", blocked);
    assert_harmless("ufw allow 22,79:81 private any; ufw deny any any any");
    assert_finds(
        "network-off /etc/cloud/x.cfg",
        "/etc/cloud/x.cfg turns off cloud-init's networking",
    );
    for address in ["127.0.0.1", "203.0.113.5"] {
        let report = judge(&STATELESS.replace("0.0.0.0", address));
        assert_eq!(evidence(&report), format!("nginx listens on {address}, port 80"));
    }
}

#[test]
fn what_must_exist_once_is_found_until_it_is_tied_to_a_host() {
    let scheduler = "process 50 1 33 celery /system.slice/beat.service; label 50 celery-beat";
    for (lines, unit, found) in [
        ("timer invoices.timer", "invoices.service", "invoices.timer is enabled"),
        (scheduler, "beat.service", "the scheduler celery-beat runs here"),
        (
            "vpn-key wg-quick@wg0.service /etc/wg0.conf",
            "wg-quick@wg0.service",
            "/etc/wg0.conf has the key of a VPN",
        ),
    ] {
        assert_finds(lines, found);
        assert_harmless(&format!("{lines}; one-host {unit}"));
    }
    assert_finds("cron 2 /etc/cron.d/shop", "/etc/cron.d/shop has 2 cron jobs");
    assert_finds("first-boot /001_onboot", "/001_onboot runs on every new droplet");
    assert_harmless(
        "cron 0 /etc/crontab; cron 1 /etc/cron.daily/do-agent; timer snap.certbot.renew.timer",
    );
}

#[test]
fn each_remedy_has_its_section() {
    use Topic::*;
    let page = include_str!("../../../docs/preparing.md").to_lowercase();
    let page = page.replace(' ', "-").replace('\'', "");
    for topic in [
        Droplet,
        Data,
        Https,
        HealthCheck,
        Visitors,
        Starts,
        Network,
        RunsOnce,
        Snapshot,
        Firewalls,
        Databases,
        Connections,
        RateLimits,
    ] {
        assert!(
            page.contains(&topic.link().replace(&format!("{REMEDIES_PAGE}#"), "\n##-")),
            "{topic:?}"
        );
    }
}

const ANY_LINE: &str = "(user|done|process|label|size|listener|unit|ufw|cron|visit|health|files|sqlite|layer\
    |connections|closed-connections|site-limit-error\
    |site|site-name|site-source|site-limit|other|name|jail|pm2|code|site-rule|site-redirect|site-folder|repeated|changed)\
    ( (0|10|20|301|4294967295|own|other|private-site|visitors|shop.service|/|/uploads|https://é|\\*:80|\\PC{0,4})){0,6}";

proptest! {
    #![proptest_config(ProptestConfig { cases: ProptestConfig::default().cases / 4, ..ProptestConfig::default() })]

    #[test]
    fn any_output_gives_each_topic_one_kind_of_result(lines in prop::collection::vec(ANY_LINE, 0..20)) {
        let report = judge(&format!("{STATELESS}\n{}", lines.join("\n")));
        for topic in judge(STATELESS).passed.keys() {
            let has_finding = report.findings.iter().any(|finding| finding.topic == *topic);
            let has_gap = report.gaps.iter().any(|gap| gap.topics.contains(topic));
            prop_assert_ne!(report.passed.contains_key(topic), has_finding || has_gap);
        }
    }
}

fn dangers(report: &SurveyReport) -> Vec<Option<Danger>> {
    report.findings.iter().map(|finding| finding.danger).collect()
}

#[test]
fn only_databases_uploads_and_open_pages_are_dangers_on_a_base_droplet() {
    for (lines, expected) in [
        ("sqlite /var/www/shop/shop.db", Some(Danger::LocalData)),
        ("process 30 1 105 postgres /system.slice/postgresql.service", Some(Danger::LocalData)),
        ("files 3 3 other 33 /var/www/shop/uploads", Some(Danger::LocalData)),
        (
            "files 9 9 other 33 /var/www/shop/data; files 1 1 other 33 /var/www/shop/data/uploads",
            Some(Danger::LocalData),
        ),
        ("site 1 default; site-rule 1 private-page /etc/a", Some(Danger::OpenPage)),
        ("files 3 3 other 33 /var/www/shop/reports", None),
        ("files 3 3 session 33 /var/lib/php/sessions", None),
        ("site 1 default; site-rule 1 visitors /etc/a", None),
    ] {
        let report = judge(&format!("{STATELESS}\n{}", lines.replace("; ", "\n")));
        assert_eq!(dangers(&report), [expected], "{lines}");
    }
}

#[test]
fn uploads_are_named_even_beside_many_fuller_folders() {
    let mut lines = vec!["files 1 1 other 33 /var/www/shop/uploads".to_owned()];
    lines.extend((1..=5).map(|number| format!("files 9 9 other 33 /var/www/shop/out{number}")));
    let report = judge(&format!("{STATELESS}\n{}", lines.join("\n")));
    assert_eq!(dangers(&report), [Some(Danger::LocalData), None, None, None, None]);
}

#[test]
fn a_database_server_that_only_starts_on_a_clone_is_no_danger() {
    for (line, is_danger) in [
        ("sqlite /var/www/shop/shop.db", true),
        ("files 3 3 other 105 /var/lib/postgresql/15/main/base/16384", true),
        ("files 1 1 other 106 /var/lib/mysql/shop", true),
        ("files 1 1 other 105 /var/lib/postgresql/15/main/base/5", true),
        ("files 4 4 other 105 /var/lib/postgresql/15/main/base", false),
        ("files 2 2 other 105 /var/lib/postgresql/15/main/pg_wal", false),
        ("files 6 6 other 106 /var/lib/mysql", false),
        ("files 6 6 other 106 /var/lib/mysql/#innodb_redo", false),
        ("files 2 2 other 33 /var/www/shop/uploads", false),
    ] {
        let report = judge_clone(&Facts::parse(["user 0", line, "done files"]));
        assert_eq!(dangers(&report), [is_danger.then_some(Danger::WrittenDatabase)], "{line}");
    }
}
