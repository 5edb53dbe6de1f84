//! The JSON of the API. Parsing is lenient for fields that nothing depends on. In any other field,
//! a wrong type is an error, and never becomes a zero.

mod droplet;
mod lenient;
mod pool;
mod resources;
mod series;

pub use droplet::Droplet;
pub use pool::{Pool, PoolEvent, PoolMember};
pub use resources::{
    Account, Action, Certificate, Firewall, Image, InvoiceItem, LoadBalancer, Size, Tag,
};
use serde::de::DeserializeOwned;
use serde_json::Value;
pub use series::parse as parse_series;

/// Converts an item of the API. The error names the item.
pub fn parse<W, T>(item: Value) -> Result<T, String>
where
    W: DeserializeOwned,
    T: TryFrom<W, Error = String>,
{
    let id = item.get("id").or_else(|| item.get("name")).map_or_else(String::new, Value::to_string);
    serde_json::from_value::<W>(item)
        .map_err(|e| e.to_string())
        .and_then(T::try_from)
        .map_err(|e| format!("item {id} is invalid: {e}"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;
    use crate::io::cloud;
    use crate::model::cluster;

    fn any_json() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::from),
            any::<i64>().prop_map(Value::from),
            any::<f64>().prop_map(Value::from),
            ".{0,8}".prop_map(Value::from),
        ];
        leaf.prop_recursive(3, 12, 4, |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                prop::collection::hash_map("[a-z]{1,4}", inner, 0..4)
                    .prop_map(|m| m.into_iter().collect()),
            ]
        })
    }

    /// A document that is valid as each of the resources.
    fn document() -> Value {
        json!({
            "id": 1, "name": "web", "status": "active", "type": "create", "locked": false, "slug": "s",
            "created_at": "2026-11-23T22:00:00Z", "started_at": "2026-11-23T22:00:00Z", "completed_at": null,
            "vcpus": 1, "memory": 1024, "disk": 25, "size_slug": "s", "size": {"slug": "s", "price_hourly": 1},
            "region": {"slug": "nyc3"}, "tags": [], "networks": {"v4": []}, "droplet_ids": [1], "resource_id": 1,
            "resources": {"droplets": {"count": 1}}, "amount": "1.5", "end_time": "2026-11-23T22:00:00Z", "product": "Droplets",
        })
    }

    proptest! {
        #[test]
        fn any_value_in_any_field_is_read_or_rejected(field in 0_usize..25, value in any_json()) {
            let mut document = document();
            let fields = document.as_object().unwrap();
            let key = fields.keys().nth(field).cloned().unwrap_or_default();
            document[&key] = value.clone();
            if let Ok(droplet) = parse::<Droplet, cluster::Droplet>(document.clone()) {
                let size = &droplet.size;
                prop_assert!(size.vcpus > 0 && size.memory_mib > 0 && size.disk_gib > 0);
            }
            let _ = parse::<Image, cluster::Image>(document.clone());
            let _ = parse::<Action, cloud::DropletAction>(document.clone());
            let _ = parse::<Tag, cloud::TagSummary>(document.clone());
            let _ = parse::<Account, cloud::Account>(document.clone());
            let _ = parse::<InvoiceItem, cluster::InvoiceItem>(document.clone());
            let _ = parse::<LoadBalancer, cluster::LoadBalancer>(document);
            let data = json!({"result": [{"values": [[1, value]]}]});
            let all = parse_series(&json!({"status": "success", "data": data}));
            let mut samples = all.iter().flatten().flat_map(|series| &series.samples);
            prop_assert!(all.is_err() || samples.all(|sample| sample.value.is_finite()));
        }
    }
}
