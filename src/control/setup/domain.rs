//! The names of domains.

const MAX_NAME_BYTES: usize = 253;
const MAX_LABEL_BYTES: usize = 63;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DomainError {
    #[error("write an international domain in its ASCII form, with xn--")]
    NotAscii,
    #[error(
        "expected a domain such as shop.example.com or *.example.com, without https://, port or \
         path"
    )]
    Invalid,
}

/// Returns a domain as certificates name it: in lower case, and without a dot at its end.
pub(crate) fn parse_domain(text: &str) -> Result<String, DomainError> {
    if !text.is_ascii() {
        return Err(DomainError::NotAscii);
    }

    let domain = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
    let host = domain.strip_prefix("*.").unwrap_or(&domain);
    let Some((_, top_level)) = host.rsplit_once('.') else {
        return Err(DomainError::Invalid);
    };
    let is_address = top_level.bytes().all(|byte| byte.is_ascii_digit());
    if is_address || domain.len() > MAX_NAME_BYTES || !host.split('.').all(is_label) {
        return Err(DomainError::Invalid);
    }
    Ok(domain)
}

fn is_label(text: &str) -> bool {
    (1..=MAX_LABEL_BYTES).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        && !text.starts_with('-')
        && !text.ends_with('-')
}

pub(crate) fn is_in_zone(domain: &str, zone: &str) -> bool {
    domain == zone || domain.ends_with(&format!(".{zone}"))
}

/// Leaves out the domains that a wildcard among them covers. Let's Encrypt rejects such an order.
pub(super) fn without_redundant(domains: &[String]) -> Vec<String> {
    let mut needed = domains.to_vec();
    needed.retain(|domain| match domain.split_once('.') {
        Some(("*", _)) | None => true,
        Some((_, parent)) => !domains.contains(&format!("*.{parent}")),
    });
    needed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_that_a_certificate_can_have_are_domains() {
        assert_eq!(parse_domain("*.Example.COM.").unwrap(), "*.example.com");
        for text in [
            "",
            "shop",
            "*.com",
            "a.*.com",
            "a..com",
            "-a.com",
            "https://a.com",
            "a.com:443",
            "192.0.2.1",
        ] {
            assert_eq!(parse_domain(text), Err(DomainError::Invalid), "{text}");
        }
        assert_eq!(parse_domain("bücher.example"), Err(DomainError::NotAscii));
    }

    #[test]
    fn a_parsed_domain_is_stable_and_needs_no_quotes() {
        let parts = ["a", "Shop", "com", "7", ".", ".", ".", "-", "*.", " ", "'", "$", "ü", "\n"];
        let mut rng = fastrand::Rng::with_seed(1);
        let mut accepted = 0;
        for _ in 0..5000 {
            let text: String = (0..rng.usize(..7)).map(|_| rng.choice(parts).unwrap()).collect();
            let Ok(domain) = parse_domain(&text) else { continue };
            accepted += 1;
            assert_eq!(parse_domain(&domain).unwrap(), domain);
            let host = domain.replacen("*.", "www.", 1);
            assert_eq!(shell_words::quote(&host), host);
        }
        assert!(accepted > 10);
    }
}
