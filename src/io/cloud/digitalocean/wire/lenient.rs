//! Readers for fields that the API does not always send in the documented form.

use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// Reads an unimportant field: anything unreadable counts as missing.
pub fn optional<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: DeserializeOwned + Default,
{
    let value = Value::deserialize(deserializer)?;
    Ok(serde_json::from_value(value).unwrap_or_default())
}

/// Reads a field in which null means empty.
pub fn null_is_empty<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: DeserializeOwned + Default,
{
    Ok(Option::<T>::deserialize(deserializer)?.unwrap_or_default())
}

/// Reads an integer, which may be in a string.
pub fn integer<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    optional_integer(deserializer)?.ok_or_else(|| D::Error::custom("null is not an integer"))
}

/// Reads an integer that may be missing or null.
pub fn optional_integer<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<u64>, D::Error> {
    match Value::deserialize(deserializer)? {
        Value::Null => Ok(None),
        value => require_integer(&value).map(Some),
    }
}

/// Reads a list of integers; null means empty.
pub fn integers<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u64>, D::Error> {
    let values = Option::<Vec<Value>>::deserialize(deserializer)?.unwrap_or_default();
    values.iter().map(require_integer).collect()
}

/// Reads a price. Anything but a finite number of at least 0 counts as unknown.
pub fn price<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<f64>, D::Error> {
    let value = Value::deserialize(deserializer)?;
    Ok(to_number(&value).filter(|price| price.is_finite() && *price >= 0.0))
}

fn require_integer<E: Error>(value: &Value) -> Result<u64, E> {
    to_integer(value).ok_or_else(|| {
        let excerpt: String = value.to_string().chars().take(40).collect();
        E::custom(format!("{excerpt} is not an integer"))
    })
}

pub fn to_integer(value: &Value) -> Option<u64> {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "checked to be an integer in range"
    )]
    match value {
        Value::Number(number) if number.is_u64() => number.as_u64(),
        Value::Number(number) => {
            let float = number.as_f64()?;
            let is_exact_integer = float.fract() == 0.0 && (0.0..9e15).contains(&float);
            is_exact_integer.then_some(float as u64)
        }
        Value::String(text) => text.trim().parse().ok(),
        _ => None,
    }
}

pub fn to_number(value: &Value) -> Option<f64> {
    match value {
        Value::Number(n) => n.as_f64(),
        Value::String(text) => text.trim().parse().ok(),
        _ => None,
    }
}
