//! `init --undo`.

use dropscale::simulator::{ApiError, ApiFault, Scenario};
use jiff::Timestamp;
use serde_json::json;

use crate::commands::run;
use crate::simulated_api::{Api, scenario};
use crate::support::sample::sample;

const OWNERSHIP: &str = "dropscale:clone:web:web";
const PROTECT: &str = "dropscale:protect";
const RELEASE: &str =
    "dropscale-release:web:1:accepted:133164002:s-1vcpu-2gb:133164002:s-1vcpu-2gb";
const LOG: &str = "dropscale-log:web:1763935200:1:2:cpu-84-60:bastion";

fn tags(api: &Api) -> Vec<String> {
    api.world.with(|world| world.tags().into_iter().map(|(tag, _)| tag.to_owned()).collect())
}

fn cluster(scenario: &Scenario) -> Api {
    let api = Api::of(scenario);
    for tag in [RELEASE, "scaling-web-1763935200", "dropscale-seen:web:1763935200:off:1:5:bastion"]
    {
        api.tag("base", tag);
    }
    api.world.with(|world| world.create_tag(LOG).unwrap());
    api
}

fn undo(api: &Api, flags: &str) -> (i32, serde_json::Value) {
    let (code, document, _) =
        run(&api.url, &format!("init --undo {flags}").split_whitespace().collect::<Vec<_>>());
    (code, document)
}

#[test]
fn only_the_tags_of_exactly_this_cluster_are_removed() {
    let api = cluster(&scenario(2, 0.25));
    api.tag("web001", "dropscale:protect");
    let foreign = [
        "dropscale-log:web2:1763935200:1:2:cpu-84-60:bastion",
        "dropscale:clone:web2:web2",
        "scaling-web-2-1763935200",
        "production",
    ];
    api.world.with(|world| foreign.iter().for_each(|tag| world.create_tag(tag).unwrap()));
    let (before, members) = (tags(&api), api.members());
    for (flags, code) in [
        ("--yes", 3),
        ("--keep-clones", 3),
        ("--keep-clones --dry-run", 0),
        ("--keep-clones --yes --read-only", 3),
    ] {
        assert_eq!((undo(&api, flags).0, &tags(&api)), (code, &before), "{flags}");
    }
    assert!(api.is_unchanged());
    let (code, document) = undo(&api, "--keep-clones --yes");
    assert_eq!(
        (code, &document["version"]["image"], &document["monthly"]),
        (0, &json!(133_164_002), &json!({ "droplets": 36.0, "load_balancer": 12.0 }))
    );
    let mut expected = [&foreign[..], &["dropscale:protect", "web"]].concat();
    expected.sort_unstable();
    assert_eq!(
        (tags(&api), api.droplets().len(), api.members()),
        (expected.iter().map(ToString::to_string).collect(), 3, members)
    );
    assert_eq!(undo(&api, "--yes").1["msg"], "There is no tag to remove");
}

#[test]
fn it_refuses_while_anything_is_running() {
    let now = Timestamp::now().as_second();
    for (name, tag, reason) in [
        ("base", format!("dropscale:claim:web:{now}:0000000000000001"), "operation"),
        ("base", format!("dropscale:deploying:web:1:{now}"), "a release is running"),
        (
            "base",
            format!("dropscale-seen:web:{now}:on:1:5:bastion"),
            "bastion was last seen autoscaling",
        ),
        (
            "web001",
            format!("dropscale:draining:{now}:000000000000000100"),
            "an operation is unfinished",
        ),
        ("base", "dropscale:from-the-future".to_owned(), "dropscale:from-the-future"),
    ] {
        let api = cluster(&scenario(1, 0.25));
        api.tag(name, &tag);
        let (code, document) = undo(&api, "--keep-clones --yes");
        assert!(
            code != 0 && document["error"].as_str().unwrap().contains(reason) && api.is_unchanged(),
            "{document}"
        );
    }
}

#[test]
fn after_one_run_of_auto_the_refusal_names_a_way_that_works_now() {
    let api = cluster(&scenario(0, 0.05));
    api.tag(
        "base",
        &format!("dropscale-seen:web:{}:on:1:5:laptop", Timestamp::now().as_second() - 630),
    );
    let follow_advice = || {
        let (code, document) = undo(&api, "--yes");
        let error = document["error"].as_str().unwrap().to_owned();
        assert!(code == 3 && error.contains("was last seen autoscaling this cluster"), "{error}");
        let tags =
            error.split("`doctl compute tag delete ").nth(1).unwrap().split('`').next().unwrap();
        tags.split(' ').for_each(|tag| api.world.with(|world| world.delete_tag(tag)).unwrap());
    };
    // A machine that still scales writes its tag again.
    for _ in 0..2 {
        assert_eq!(run(&api.url, &["auto"]).0, 0);
        follow_advice();
    }
    assert_eq!((undo(&api, "--yes").0, tags(&api)), (0, vec!["web".to_owned()]));
}

#[test]
fn tags_that_something_else_uses_stay() {
    let with = |settings: &str| {
        let extra =
            Scenario::parse(&format!("description = ''\nworkload.base = 1.0\n{settings}"), "test")
                .unwrap();
        let mut scenario = Scenario {
            firewall: extra.firewall,
            account: extra.account,
            droplets: extra.droplets,
            ..scenario(1, 0.25)
        };
        scenario.load_balancer.tag = extra.load_balancer.tag;
        cluster(&scenario)
    };
    let scopes = "account.scopes = ['droplet:read', 'droplet:update', 'tag:read', 'tag:create', \
                  'tag:delete', 'load_balancer:read', 'snapshot:read']";
    let cases = [
        (
            format!("firewall = {{ name = 'fw', tag = '{OWNERSHIP}' }}"),
            OWNERSHIP,
            "the firewall fw",
        ),
        (
            format!("firewall = {{ name = 'db', source_tag = '{OWNERSHIP}' }}"),
            OWNERSHIP,
            "the firewall db",
        ),
        (format!("load_balancer.tag = '{OWNERSHIP}'"), OWNERSHIP, "the load balancer lb"),
        (scopes.to_owned(), OWNERSHIP, "firewall:read"),
        ("[[droplets]]\ntags = ['dropscale:clone:staging:web']".to_owned(), LOG, "same prefix"),
        (
            "[[droplets]]\ntags = ['scaling-web-1763935200']".to_owned(),
            "scaling-web-1763935200",
            "same prefix",
        ),
    ];
    for (settings, tag, reason) in sample(6, cases) {
        let api = with(&settings);
        let (code, document) = undo(&api, "--keep-clones --yes");
        let kept =
            document["kept"].as_array().and_then(|kept| kept.iter().find(|it| it["tag"] == tag));
        assert!(
            code == 0 && kept.is_some_and(|it| it["reason"].as_str().unwrap().contains(reason)),
            "{settings}: {document}"
        );
        assert!(tags(&api).contains(&tag.to_owned()) && !tags(&api).contains(&RELEASE.to_owned()));
    }
}

/// Two clones, whose ownership tag a firewall uses.
fn cluster_behind_firewall() -> Api {
    let api = cluster(&scenario(2, 0.25));
    api.world.with(|world| world.add_firewall("wall", &[OWNERSHIP]));
    api
}

#[test]
fn clones_that_keep_their_ownership_tag_are_protected() {
    let api = cluster_behind_firewall();
    // The protection that `detach` has given would end with `attach`.
    api.tag("web002", PROTECT);
    api.tag("web002", "dropscale-detached");

    let (_, document) = undo(&api, "--keep-clones --dry-run");
    assert!(document["plan"].to_string().contains(PROTECT) && api.is_unchanged(), "{document}");

    let (code, document) = undo(&api, "--keep-clones --yes");
    assert_eq!((code, &document["protected"]), (0, &json!([api.id("web001"), api.id("web002")])));
    assert!(api.tags("base", PROTECT).is_empty());
    assert!(api.tags("web002", "dropscale-detached").is_empty());
    assert_eq!(run(&api.url, &["down", "--yes"]).0, 3);
    assert_eq!(undo(&api, "--keep-clones --yes").1["msg"], "There is no tag to remove");
}

#[test]
fn clones_that_lose_their_ownership_tag_get_no_other() {
    let api = cluster(&scenario(1, 0.25));
    assert_eq!(undo(&api, "--keep-clones --yes").1["protected"], json!([]));
    assert_eq!(tags(&api), ["web"]);
}

#[test]
fn no_tag_is_removed_until_the_clones_are_protected() {
    let api = cluster_behind_firewall();
    api.world.with(|world| {
        world.inject(|call| {
            if call.path.contains("protect") {
                return ApiFault::Error(ApiError::unprocessable("not today"));
            }
            ApiFault::None
        });
    });
    let (code, document) = undo(&api, "--keep-clones --yes");
    assert!(code == 1 && tags(&api).contains(&RELEASE.to_owned()), "{document}");
}
