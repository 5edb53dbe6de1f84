//! Responses of the monitoring endpoints: a Prometheus matrix with its values in strings.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::Value;

use super::lenient::{to_integer, to_number};
use crate::model::cluster::{LabelledSeries, Sample, Series};

/// Returns the series of a response. NaN and infinity are gaps; anything else that is not a number
/// is an error.
pub fn parse(response: &Value) -> Result<Vec<LabelledSeries>, String> {
    let status = response.get("status").unwrap_or(&Value::Null);
    if status != "success" {
        return Err(format!("its status is {status}"));
    }
    if response.pointer("/data/resultType").is_some_and(|kind| kind != "matrix") {
        return Err("it is not a matrix".to_owned());
    }

    match response.pointer("/data/result") {
        Some(Value::Array(list)) => list.iter().map(parse_series).collect(),
        Some(Value::Null) => Ok(Vec::new()),
        None if response.pointer("/data/resultType").is_some() => Ok(Vec::new()),
        _ => Err("it has no data.result".to_owned()),
    }
}

fn parse_series(series: &Value) -> Result<LabelledSeries, String> {
    let labels = match series.get("metric") {
        Some(Value::Object(labels)) => {
            labels.iter().map(|(key, value)| (key.clone(), label_text(value))).collect()
        }
        None | Some(Value::Null) => BTreeMap::new(),
        Some(_) => return Err("a series has invalid labels".to_owned()),
    };
    let values = match series.get("values") {
        Some(Value::Array(values)) => values.as_slice(),
        None | Some(Value::Null) if series.is_object() => &[],
        _ => return Err("a series has no values".to_owned()),
    };

    let mut samples = Vec::with_capacity(values.len());
    for value in values {
        if let Some(sample) = parse_sample(value)? {
            samples.push(sample);
        }
    }
    Ok(LabelledSeries { labels, samples: Series::new(samples).samples().to_vec() })
}

fn label_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Returns a sample, or `None` for a gap.
fn parse_sample(pair: &Value) -> Result<Option<Sample>, String> {
    let invalid =
        || format!("{} is not a sample", pair.to_string().chars().take(60).collect::<String>());
    let Some([at, value]) = pair.as_array().map(Vec::as_slice) else { return Err(invalid()) };
    let at = parse_time(at).ok_or_else(invalid)?;
    if value.is_null() {
        return Ok(None);
    }
    let value = to_number(value).ok_or_else(invalid)?;
    Ok(value.is_finite().then_some(Sample { at, value }))
}

/// Reads seconds since 1970, which may have a fraction.
fn parse_time(value: &Value) -> Option<Timestamp> {
    if let Some(seconds) = to_integer(value) {
        return Timestamp::from_second(i64::try_from(seconds).ok()?).ok();
    }
    let seconds = to_number(value).filter(|seconds| (0.0..2.5e11).contains(seconds))?;
    #[expect(clippy::cast_possible_truncation, reason = "checked to be in range")]
    Timestamp::from_millisecond((seconds * 1000.0) as i64).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn matrix(values: &Value) -> Value {
        json!({"status": "success", "data": {"resultType": "matrix", "result": [{"metric": {"mode": "idle"}, "values": values}]}})
    }

    fn values(values: &Value) -> Result<Vec<(i64, f64)>, String> {
        let series = parse(&matrix(values))?;
        Ok(series[0].samples.iter().map(|s| (s.at.as_second(), s.value)).collect())
    }

    #[test]
    fn gaps_stay_gaps() {
        let odd = json!([
            [240, "2.5"],
            [120, "NaN"],
            [360, "+Inf"],
            [480, "-Inf"],
            [0, 1],
            [600, null],
            [720.5, "3"]
        ]);
        assert_eq!(values(&odd), Ok(vec![(0, 1.0), (240, 2.5), (720, 3.0)]));
        assert_eq!(parse(&json!({"status": "success", "data": {"result": []}})), Ok(Vec::new()));
        assert_eq!(parse(&json!({"status": "success", "data": {"result": null}})), Ok(Vec::new()));
        assert_eq!(
            parse(&json!({"status": "success", "data": {"resultType": "matrix"}})),
            Ok(Vec::new())
        );
    }

    #[test]
    fn what_is_no_number_is_an_error_and_never_a_zero() {
        for odd in [
            json!([[120, "soon"]]),
            json!([[120, ""]]),
            json!([["x", "1"]]),
            json!([[120]]),
            json!([120]),
            json!([[120, {}]]),
            json!([[120, true]]),
            json!([[-5, "1"]]),
            json!([[1e30, "1"]]),
            json!({"120": "1"}),
            json!("none"),
        ] {
            assert!(values(&odd).is_err(), "{odd}");
        }
        for odd in [
            json!({}),
            json!([]),
            json!({"status": "error"}),
            json!({"status": "success"}),
            json!(null),
        ] {
            assert!(parse(&odd).is_err(), "{odd}");
        }
        let vector = json!({"status": "success", "data": {"resultType": "vector", "result": []}});
        assert!(parse(&vector).is_err());
    }
}
