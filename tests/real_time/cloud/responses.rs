//! How responses are read.

use dropscale::cloud::{Cloud, CloudErrorKind};
use dropscale::cluster::{DropletId, DropletStatus, LoadBalancerId, Membership};
use serde_json::{Value, json};

use super::calls::{DOES, READS, balancer, call, droplet};
use super::server::{Reply, Server, ok};

fn page(items: &[Value], links: &Value) -> Vec<u8> {
    json!({"droplets": items, "links": links, "meta": {"total": 3}}).to_string().into_bytes()
}

#[tokio::test]
async fn all_fields_of_a_droplet_are_read() {
    let server = Server::always(200, json!({"droplet": droplet(7)}).to_string());
    let read = server.client().droplet(DropletId(7)).await.unwrap();
    assert_eq!(
        (read.id, read.name.as_str(), read.status),
        (DropletId(7), "web001", DropletStatus::Active)
    );
    assert_eq!((read.size.vcpus, read.size.memory_mib, read.size.disk_gib), (1, 1024, 25));
    assert_eq!(read.size.price.map(|p| (p.hourly, p.monthly)), Some((0.00893, 6.0)));
    assert_eq!(
        read.addresses.iter().map(|a| (a.ip.as_str(), a.public)).collect::<Vec<_>>(),
        [("10.108.0.3", false), ("192.0.2.14", true)]
    );
    assert_eq!(read.image.map(|image| image.id), Some(133_741_337));
    assert_eq!(
        (read.region.as_str(), read.tags, read.locked),
        ("nyc3", vec!["web".to_owned()], false)
    );
}

#[tokio::test]
async fn unimportant_fields_may_be_invalid() {
    for (field, odd) in [
        ("networks", json!({})),
        ("networks", json!(null)),
        ("networks", json!({"v4": null})),
        ("image", json!(null)),
        ("image", json!({"id": "x"})),
        ("vpc_uuid", json!(null)),
        ("features", json!(null)),
        ("size", json!(null)),
        ("size", json!({"slug": "s", "price_hourly": "free"})),
        ("status", json!("dreaming")),
        ("id", json!("3164444")),
        ("memory", json!("1024")),
        ("tags", json!(null)),
    ] {
        let mut document = droplet(3_164_444);
        document[field] = odd.clone();
        let server = Server::always(200, json!({"droplet": document}).to_string());
        let read = server.client().droplet(DropletId(3_164_444)).await;
        let read = read.unwrap_or_else(|e| panic!("{field} {odd}: {e}"));
        assert_eq!((read.id.0, read.size.memory_mib), (3_164_444, 1024), "{field} {odd}");
        assert!(field != "size" || read.size.price.is_none(), "an unknown price is not free");
    }
}

#[tokio::test]
async fn an_important_field_with_a_wrong_type_is_an_error_and_never_zero() {
    let server = Server::start(|asked, _| {
        let (_, field, odd) = split(asked.line.split("tag_name=").nth(1).unwrap());
        let mut document = droplet(1);
        document[field] = odd;
        ok(200, &page(&[document], &json!({})))
    });
    let client = server.client();
    for field in ["id", "name", "status", "locked", "created_at", "region", "tags"] {
        for odd in ["[1]", "{}", "true", "-1"] {
            if field == "locked" && odd == "true" {
                continue;
            }
            let error = client.droplets(&format!("{field}={odd}")).await.unwrap_err();
            assert_eq!(error.kind, CloudErrorKind::InvalidResponse, "{field} {odd}");
        }
    }
    for (field, odd) in [
        ("vcpus", "0"),
        ("memory", "0"),
        ("memory", "1.5"),
        ("vcpus", "99999999999"),
        ("disk", "[]"),
    ] {
        let error = client.droplets(&format!("{field}={odd}")).await.unwrap_err();
        assert_eq!(error.kind, CloudErrorKind::InvalidResponse, "{field} {odd}");
    }
}

/// Returns the field and its value from the query of the test above.
fn split(query: &str) -> (&str, String, Value) {
    let url = reqwest::Url::parse(&format!("http://localhost/?q={query}")).unwrap();
    let text = url.query_pairs().next().unwrap().1.into_owned();
    let (field, odd) = text.split_once('=').unwrap();
    (query, field.to_owned(), serde_json::from_str(odd).unwrap())
}

#[tokio::test]
async fn all_pages_are_read_from_the_configured_address() {
    let stranger = Server::always(200, page(&[droplet(99)], &json!({})));
    let elsewhere = stranger.address.clone();
    let server = Server::start(move |asked, _| {
        let next = |n: u32| json!({"pages": {"next": format!("{elsewhere}/v2/droplets?page={n}&per_page=1")}});
        match asked.line.split("page=").nth(1).map(|rest| rest.chars().next()) {
            Some(Some('1')) => ok(200, &page(&[droplet(1)], &next(2))),
            Some(Some('2')) => ok(200, &page(&[droplet(1), droplet(2)], &next(3))),
            _ => ok(200, &page(&[droplet(3)], &json!({"pages": {"prev": "x"}}))),
        }
    });
    let read = server.client().droplets("web").await.unwrap();
    assert_eq!(
        read.iter().map(|d| d.id.0).collect::<Vec<_>>(),
        [1, 2, 3],
        "each droplet once, although one is on two pages"
    );
    assert_eq!(server.lines().len(), 3);
    assert_eq!(server.lines()[2], "GET /v2/droplets?tag_name=web&page=3&per_page=200");
    assert_eq!(server.connections(), 1, "one connection is used for all");
    assert!(stranger.asked().is_empty(), "a link to another host is not followed there");
}

#[tokio::test]
async fn a_list_is_read_again_if_an_item_disappears_between_two_pages() {
    let server = Server::start(|asked, number| {
        let is_first_page = asked.line.contains("?page=1") || asked.line.contains("&page=1");
        // Droplet 1 is deleted after the first request, so droplet 3 moves to the page that was
        // already read.
        let (ids, total) = match (number, is_first_page) {
            (0, _) => (&[1, 2][..], 4),
            (_, true) => (&[2, 3][..], 3),
            (_, false) => (&[4][..], 3),
        };
        let droplets: Vec<Value> = ids.iter().map(|id| droplet(*id)).collect();
        let next = if is_first_page {
            json!({"pages": {"next": "?page=2"}})
        } else {
            json!({"pages": {"prev": "x"}})
        };
        ok(
            200,
            json!({"droplets": droplets, "links": next, "meta": {"total": total}})
                .to_string()
                .as_bytes(),
        )
    });
    let read = server.client().droplets("web").await.unwrap();
    assert_eq!(read.iter().map(|d| d.id.0).collect::<Vec<_>>(), [2, 3, 4]);
}

#[tokio::test]
async fn an_action_does_not_have_to_name_its_droplet() {
    let action = |id: u64, droplet: Value| {
        let started_at = "2026-11-23T22:00:00Z";
        json!({"id": id, "status": "completed", "type": "create", "started_at": started_at, "resource_type": "droplet", "resource_id": droplet})
    };
    let actions = json!({"actions": [action(1, json!(7)), action(2, Value::Null)], "links": {}, "meta": {"total": 2}});
    let server = Server::always(200, actions.to_string());
    for actions in [
        server.client().recent_actions().await.unwrap(),
        server.client().actions(DropletId(7)).await.unwrap(),
    ] {
        assert_eq!(
            actions.iter().map(|action| action.droplet).collect::<Vec<_>>(),
            [Some(DropletId(7)), None]
        );
    }
}

#[tokio::test]
async fn pages_that_never_end_are_an_error() {
    for next in ["?page=1", "?page=0", "?page=x", "::"] {
        let links = json!({"pages": {"next": next}});
        let server = Server::always(200, page(&[droplet(1)], &links));
        assert_eq!(
            server.client().droplets("web").await.unwrap_err().kind,
            CloudErrorKind::InvalidResponse,
            "{next}"
        );
        assert!(server.lines().len() <= 2, "{next}");
    }
    let server = Server::always(200, page(&[], &json!({"pages": {"next": "?page=2"}})));
    assert_eq!(
        server.client().droplets("web").await.unwrap_err().kind,
        CloudErrorKind::InvalidResponse
    );
}

#[tokio::test]
async fn any_invalid_body_is_an_error_and_never_a_panic() {
    let keys = [
        "droplets",
        "droplet",
        "action",
        "actions",
        "snapshots",
        "images",
        "load_balancers",
        "load_balancer",
        "tags",
        "account",
        "sizes",
        "data",
    ];
    let all = |value: Value| {
        let mut body: serde_json::Map<_, _> =
            keys.iter().map(|key| ((*key).to_owned(), value.clone())).collect();
        body.insert("status".into(), json!("success"));
        Value::Object(body).to_string()
    };
    let mut bodies: Vec<String> =
        ["{", "null", "[]", "{}", "42", "\"x\"", "[[[[", "{\"droplets\":[{\"id\":1", "\u{0}"]
            .map(str::to_owned)
            .to_vec();
    bodies.push("<!DOCTYPE html><html><title>Welcome</title></html>".to_owned());
    bodies.push(String::new());
    bodies.push("[".repeat(100_000));
    bodies.extend(
        [json!(null), json!(1), json!("x"), json!(true), json!([null]), json!([1]), json!([{}])]
            .map(all),
    );
    for body in bodies {
        let shown: String = body.chars().take(40).collect();
        let server = Server::always(200, body);
        let client = server.client();
        for name in READS {
            if name == "droplet_documents" && shown.starts_with("{\"droplets\":[") {
                continue; // It returns the API's objects unchecked.
            }
            match call(&client, name).await {
                Err(error) => assert_eq!(
                    error.kind,
                    CloudErrorKind::InvalidResponse,
                    "{name} {shown}: {error}"
                ),
                Ok(read) => panic!("{name} {shown}: {read}"),
            }
        }
    }
}

#[tokio::test]
async fn a_web_page_is_not_a_success() {
    let server = Server::always(200, "<html>Please log in to this network</html>");
    let client = server.client();
    for name in DOES {
        let error = call(&client, name).await.unwrap_err();
        assert_eq!(error.kind, CloudErrorKind::InvalidResponse, "{name}");
        assert!(error.message == "an HTML page", "{name}: {error}");
    }
    let nothing = Server::always(204, "");
    let client = nothing.client();
    for name in DOES {
        assert_eq!(call(&client, name).await.unwrap(), "()", "{name}");
    }
}

#[tokio::test]
#[ignore = "slow: .ci/run runs it"]
async fn the_health_checks_of_a_thousand_droplets_are_not_too_long() {
    // With two forwarding rules, they have 2,000 series of 400 samples.
    let mut body = br#"{"status":"success","data":{"resultType":"matrix","result":[]}}"#.to_vec();
    body.resize(2000 * 400 * r#"[1800000000,"100"],"#.len(), b' ');
    let server = Server::always(200, body);
    assert_eq!(call(&server.client(), "load_balancer_series").await.unwrap(), "[]");
}

#[tokio::test]
async fn a_body_of_ten_megabytes_is_rejected() {
    let declared = Server::always(200, vec![b' '; 10 << 20]);
    let error = declared.client().account().await.unwrap_err();
    assert_eq!(
        (error.kind, error.message.as_str()),
        (CloudErrorKind::InvalidResponse, "it is longer than 8 MiB")
    );
    let endless = Server::start(|_, _| {
        let mut bytes = b"HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n".to_vec();
        bytes.resize(10 << 20, b' ');
        Reply::Close(bytes)
    });
    assert_eq!(endless.client().account().await.unwrap_err().kind, CloudErrorKind::InvalidResponse);
    let failed = Server::always(422, vec![b'x'; 10 << 20]);
    let error = failed.client().account().await.unwrap_err();
    assert_eq!((error.kind, error.message.chars().count()), (CloudErrorKind::Rejected, 300));
}

#[tokio::test]
async fn adding_a_present_or_removing_an_absent_droplet_succeeds() {
    let id = LoadBalancerId("4de7ac8b-495b-4884-9a69-1050c6793cd6".into());
    let server = Server::start(|asked, _| {
        if asked.line.starts_with("GET") {
            return ok(
                200,
                json!({"load_balancer": balancer(&json!("web"), &json!([1, "2"]))})
                    .to_string()
                    .as_bytes(),
            );
        }
        ok(422, br#"{"id":"unprocessable_entity","message":"this balancer goes by tag"}"#)
    });
    let client = server.client();
    assert_eq!(
        client.load_balancer(&id).await.unwrap().membership,
        Membership::ByTag("web".into())
    );
    client.attach(&id, &[DropletId(1), DropletId(2)]).await.unwrap();
    client.detach(&id, &[DropletId(3)]).await.unwrap();
    client.attach(&id, &[]).await.unwrap();
    assert_eq!(
        client.attach(&id, &[DropletId(3)]).await.unwrap_err().kind,
        CloudErrorKind::Rejected
    );
    assert_eq!(
        client.detach(&id, &[DropletId(1)]).await.unwrap_err().kind,
        CloudErrorKind::Rejected
    );
    for (tag, ids) in [(json!(null), json!(null)), (json!(""), json!([]))] {
        let server =
            Server::always(200, json!({"load_balancer": balancer(&tag, &ids)}).to_string());
        let read = server.client().load_balancer(&id).await.unwrap();
        assert_eq!((read.membership, read.members), (Membership::ById, Vec::new()));
    }
    let odd =
        Server::always(200, json!({"load_balancer": balancer(&json!(5), &json!([]))}).to_string());
    assert_eq!(
        odd.client().load_balancer(&id).await.unwrap_err().kind,
        CloudErrorKind::InvalidResponse
    );
}

#[tokio::test]
async fn volume_snapshots_are_ignored() {
    let snapshot = |id: &str, of: &str| json!({"id": id, "name": "n", "resource_type": of, "min_disk_size": 25});
    let list = [
        snapshot("fbe805e8-866b-11e6-96bf-000f53315a41", "volume"),
        snapshot("133741337", "droplet"),
    ];
    let server = Server::always(200, json!({"snapshots": list}).to_string());
    let read = server.client().snapshots().await.unwrap();
    assert_eq!(
        read.iter().map(|image| (image.id, image.min_disk_gib)).collect::<Vec<_>>(),
        [(133_741_337, 25)]
    );
}

#[tokio::test]
async fn sizes_that_are_no_longer_sold_are_left_out() {
    let size = |slug: &str, available: bool| {
        let mut size = droplet(1)["size"].clone();
        (size["slug"], size["available"]) = (slug.into(), available.into());
        size
    };
    let sizes = [size("s-1vcpu-1gb", true), size("512mb", false)];
    let server = Server::always(200, json!({"sizes": sizes, "meta": {"total": 2}}).to_string());
    let slugs: Vec<String> =
        server.client().sizes().await.unwrap().into_iter().map(|size| size.slug).collect();
    assert_eq!(slugs, ["s-1vcpu-1gb"]);
}

#[tokio::test]
async fn only_a_load_balancer_that_reads_http_can_measure_it() {
    let rule = |protocol: &str, passes: bool| json!([{ "entry_protocol": protocol, "tls_passthrough": passes }]);
    let beside_redirects = |protocol: &str, port: u16, passes: bool| {
        json!([
            { "entry_protocol": "http", "entry_port": 80 },
            { "entry_protocol": protocol, "entry_port": port, "tls_passthrough": passes },
        ])
    };
    for (kind, rules, forwards_http) in [
        (json!("REGIONAL"), beside_redirects("https", 443, true), false),
        (json!("REGIONAL"), beside_redirects("http2", 443, true), false),
        (json!("REGIONAL"), beside_redirects("tcp", 443, false), false),
        (json!("REGIONAL"), beside_redirects("https", 443, false), true),
        (json!("REGIONAL"), beside_redirects("tcp", 22, false), true),
        (json!("REGIONAL"), rule("http", false), true),
        (json!("REGIONAL"), rule("https", false), true),
        (json!("REGIONAL"), rule("https", true), false),
        (json!("REGIONAL"), rule("tcp", false), false),
        (json!("REGIONAL_NETWORK"), rule("udp", false), false),
        (json!("REGIONAL_NETWORK"), json!(null), false),
        (json!(null), json!(null), true),
    ] {
        let mut document = balancer(&json!("web"), &json!([]));
        (document["type"], document["forwarding_rules"]) = (kind, rules);
        let server = Server::always(200, json!({ "load_balancer": document }).to_string());
        let found = server.client().load_balancer(&LoadBalancerId("1".to_owned())).await.unwrap();
        assert_eq!(found.forwards_http, forwards_http, "{document}");
    }
}
