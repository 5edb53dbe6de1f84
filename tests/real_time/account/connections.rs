//! `doctor` warns of a load balancer that has come close to its limits on connections.

use serde_json::{Value, json};

use super::access::doctor;
use crate::rewritten_api::rewritten;
use crate::simulated_api::Api;

fn matrix(values: &[&str]) -> Value {
    let values: Vec<Value> = (1..).zip(values).map(|(at, value)| json!([at, value])).collect();
    let result = json!([{ "metric": {}, "values": values }]);
    json!({ "status": "success", "data": { "resultType": "matrix", "result": result } })
}

#[test]
fn only_a_readable_peak_near_the_limit_gives_a_note() {
    let api = Api::new(1, 0.25);
    let (usual_code, usual_text) = doctor(&api.url);
    assert!(!usual_text.contains("connections"), "{usual_text}");

    for (response, has_note) in [
        (matrix(&["3", "41", "NaN", "5"]), true),
        (json!(403), false),
        (json!({ "data": 7 }), false),
    ] {
        let server = rewritten(&api, move |path, body| {
            if path.contains("tls_connections_current") {
                *body = response.clone();
            } else if path.contains("tls_connections_limit") {
                *body = matrix(&["50"]);
            }
        });
        let (code, text) = doctor(&server.address);
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let note = "up to 41 new TLS connections a second, which is 82% of its limit of 50";
        assert_eq!((code, text.contains(note)), (usual_code, has_note), "{text}");
        assert_eq!(text.contains("Add a node"), has_note, "{text}");
    }
}
