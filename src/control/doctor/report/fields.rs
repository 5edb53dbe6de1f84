//! Checks the fields that dropscale reads. The tables are also the only field names and values that
//! a report can contain.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::Value;

use super::survey::{FirstPage, Survey};
use super::{Assumption, Detail, Word};
use crate::io::cloud::ApiRequest;
use crate::io::cloud::digitalocean::wire;
use crate::model::cluster::{Droplet, LoadBalancer};

/// The path of a field, and its expected types or values. `?` allows it to be missing or null.
type FieldTypes = &'static [(Word, Word)];

const DROPLET: FieldTypes = &[
    ("id", "integer"),
    ("name", "string"),
    ("status", "new active off archive"),
    ("locked", "boolean"),
    ("created_at", "time"),
    ("vcpus", "integer"),
    ("memory", "integer"),
    ("disk", "integer"),
    ("size_slug", "string"),
    ("size.price_hourly", "number"),
    ("size.price_monthly", "number"),
    ("region.slug", "string"),
    ("tags", "list"),
    ("features", "list"),
    ("networks.v4", "list"),
    ("image.id", "integer ?"),
    ("vpc_uuid", "string ?"),
    ("volume_ids", "list ?"),
];
const LOAD_BALANCER: FieldTypes = &[
    ("id", "string"),
    ("name", "string"),
    ("status", "new active errored"),
    ("created_at", "time"),
    ("type", "REGIONAL REGIONAL_NETWORK GLOBAL ?"),
    ("region.slug", "string ?"),
    ("tag", "string ?"),
    ("droplet_ids", "list ?"),
    ("target_load_balancer_ids", "list ?"),
    ("size_unit", "integer ?"),
    ("forwarding_rules", "list ?"),
    ("health_check.protocol", "http https tcp ?"),
    ("health_check.port", "integer ?"),
    ("http_idle_timeout_seconds", "integer ?"),
];
const IMAGE: FieldTypes = &[
    ("id", "integer digits"),
    ("name", "string"),
    ("created_at", "time"),
    ("regions", "list"),
    ("min_disk_size", "integer ?"),
    ("resource_id", "integer digits ?"),
];
const SIZE: FieldTypes = &[
    ("slug", "string"),
    ("vcpus", "integer"),
    ("memory", "integer"),
    ("disk", "integer"),
    ("available", "boolean"),
    ("price_hourly", "number"),
    ("price_monthly", "number"),
];
const ACTION: FieldTypes = &[
    ("id", "integer"),
    ("type", "string"),
    ("status", "in-progress completed errored"),
    ("started_at", "time"),
    ("completed_at", "time ?"),
    ("resource_id", "integer ?"),
];
const INVOICE_ITEM: FieldTypes = &[
    ("product", "Droplets string"),
    ("description", "string"),
    ("amount", "decimal number"),
    ("end_time", "time empty ?"),
    ("resource_id", "digits empty string ?"),
    ("resource_uuid", "empty string ?"),
];
const TAG: FieldTypes = &[("name", "string"), ("resources.droplets.count", "integer")];
const FIREWALL: FieldTypes =
    &[("id", "string"), ("droplet_ids", "list ?"), ("tags", "list ?"), ("inbound_rules", "list ?")];
const SSH_KEY: FieldTypes = &[("id", "integer"), ("name", "string"), ("fingerprint", "string")];
const ACCOUNT: FieldTypes =
    &[("uuid", "string"), ("team.uuid", "string ?"), ("droplet_limit", "integer")];
const POOL: FieldTypes = &[
    ("id", "string"),
    ("name", "string"),
    ("status", "active deleting error ?"),
    ("config.min_instances", "integer ?"),
    ("config.max_instances", "integer ?"),
    ("config.target_number_instances", "integer ?"),
    ("config.target_cpu_utilization", "number ?"),
];
const POOL_MEMBER: FieldTypes = &[
    ("droplet_id", "integer"),
    ("health_status", "healthy unhealthy empty ?"),
    ("unhealthy_reason", "string ?"),
];
const POOL_EVENT: FieldTypes = &[
    ("created_at", "time"),
    ("current_instance_count", "integer"),
    ("desired_instance_count", "integer"),
    ("error_reason", "string ?"),
];

/// The lists: name, path and query, scope, key and fields. In a path, `<name>` is the ID of the
/// first item of that list.
const LISTS: [(Word, Word, Word, Word, FieldTypes); 14] = [
    ("droplets", "droplets", "droplet:read", "droplets", DROPLET),
    ("gpu_droplets", "droplets?type=gpus", "droplet:read", "droplets", DROPLET),
    ("actions", "droplets/<droplets>/actions", "droplet:read", "actions", ACTION),
    ("load_balancers", "load_balancers", "load_balancer:read", "load_balancers", LOAD_BALANCER),
    ("tags", "tags", "tag:read", "tags", TAG),
    ("snapshots", "snapshots?resource_type=droplet", "snapshot:read", "snapshots", IMAGE),
    ("images", "images?private=true", "image:read", "images", IMAGE),
    ("sizes", "sizes", "sizes:read", "sizes", SIZE),
    ("firewalls", "firewalls", "firewall:read", "firewalls", FIREWALL),
    ("ssh_keys", "account/keys", "ssh_key:read", "ssh_keys", SSH_KEY),
    ("pools", "droplets/autoscale", "droplet:read", "autoscale_pools", POOL),
    ("pool_members", "droplets/autoscale/<pools>/members", "droplet:read", "droplets", POOL_MEMBER),
    ("pool_history", "droplets/autoscale/<pools>/history", "droplet:read", "history", POOL_EVENT),
    ("invoice", "customers/my/invoices/preview", "billing:read", "invoice_items", INVOICE_ITEM),
];

/// The lists that could be read, by their names.
#[derive(Default)]
pub struct Listed {
    pages: BTreeMap<Word, FirstPage>,
}

impl Listed {
    pub fn items(&self, name: Word) -> &[Value] {
        self.pages.get(name).map_or(&[], |page| &page.items)
    }

    pub fn is_complete(&self, name: Word) -> bool {
        self.pages.get(name).is_some_and(|page| page.is_complete)
    }

    /// Returns the droplets that dropscale can read.
    pub fn droplets(&self) -> Vec<Droplet> {
        let items = self.items("droplets").iter().chain(self.items("gpu_droplets"));
        items.filter_map(|item| wire::parse::<wire::Droplet, _>(item.clone()).ok()).collect()
    }

    pub fn balancers(&self) -> Vec<LoadBalancer> {
        let items = self.items("load_balancers").iter();
        items.filter_map(|item| wire::parse::<wire::LoadBalancer, _>(item.clone()).ok()).collect()
    }

    fn request(&self, target: Word, scope: Word) -> Option<ApiRequest> {
        let (path, parameter) = target.split_once('?').unwrap_or((target, ""));
        let mut request = ApiRequest::get(&[], scope);
        for segment in path.split('/') {
            request.segments.push(self.fill_in(segment)?);
        }
        if let Some((key, value)) = parameter.split_once('=') {
            request.query.push((key, value.to_owned()));
        }
        Some(request)
    }

    /// Replaces `<name>` with the ID of the first item of that list. `None` if there is no item.
    fn fill_in(&self, segment: Word) -> Option<String> {
        let Some(placeholder) = segment.strip_prefix('<') else { return Some(segment.to_owned()) };
        let first_item = self.items(placeholder.trim_end_matches('>')).first()?;
        match first_item.get("id")? {
            Value::String(id) => Some(id.clone()),
            id => Some(id.to_string()),
        }
    }
}

/// Reads the first page of each list, and checks the fields of its items.
pub async fn check(survey: &mut Survey<'_>) -> (Listed, Vec<Assumption>) {
    let account = survey.get("account", ApiRequest::get(&["account"], "account:read")).await;
    let account = account.map(|body| body["account"].clone());
    let mut assumptions = vec![check_items("account", ACCOUNT, account.as_slice())];

    let mut listed = Listed::default();
    for (name, target, scope, key, fields) in LISTS {
        if let Some(request) = listed.request(target, scope)
            && let Some(page) = survey.list(name, request, key).await
        {
            listed.pages.insert(name, page);
        }
        assumptions.push(check_items(name, fields, listed.items(name)));
    }
    (listed, assumptions)
}

fn check_items(id: Word, fields: FieldTypes, items: &[Value]) -> Assumption {
    let text = "The fields have the expected types";
    if items.is_empty() {
        return Assumption::new(id, text, None);
    }

    let mut seen = BTreeMap::new();
    let mut failed_paths = Vec::new();
    for &(path, expected) in fields {
        let mut types = Vec::new();
        for item in items {
            let value = field_at(item, path);
            if let Some(word) = find_match(value, expected) {
                types.push(word);
            } else {
                types.push(json_type(value));
                failed_paths.push(path);
            }
        }
        seen.insert(path, Detail::words(types));
    }

    let assumption = Assumption::new(id, text, Some(failed_paths.is_empty()));
    Assumption { seen, ..assumption }.with("failed", Detail::words(failed_paths))
}

fn field_at<'a>(item: &'a Value, path: &str) -> Option<&'a Value> {
    let mut value = item;
    for key in path.split('.') {
        value = value.get(key)?;
    }
    Some(value)
}

/// Returns which of the expected types or values a field has.
fn find_match(value: Option<&Value>, expected: Word) -> Option<Word> {
    let word = expected.split(' ').find(|word| is_match(value, word))?;
    Some(if word == "?" { json_type(value) } else { word })
}

fn json_type(value: Option<&Value>) -> Word {
    match value {
        None => "missing",
        Some(Value::Null) => "null",
        Some(Value::Bool(_)) => "boolean",
        Some(Value::Number(number)) if number.is_u64() => "integer",
        Some(Value::Number(_)) => "number",
        Some(Value::String(_)) => "string",
        Some(Value::Array(_)) => "list",
        Some(Value::Object(_)) => "object",
    }
}

fn is_match(value: Option<&Value>, word: &str) -> bool {
    let json_type = json_type(value);
    match (word, value.and_then(Value::as_str)) {
        ("?", _) => matches!(json_type, "missing" | "null"),
        ("number", None) => matches!(json_type, "integer" | "number"),
        ("time", Some(text)) => text.parse::<Timestamp>().is_ok(),
        ("digits", Some(text)) => text.parse::<u64>().is_ok(),
        ("decimal", Some(text)) => text.parse::<f64>().is_ok(),
        ("empty", Some(text)) => text.is_empty(),
        (word, text) => word == json_type || text == Some(word),
    }
}
