//! The seeds that fail because of a limit of the design, which the manual states. A breach of one of
//! the README's promises never belongs here.
//!
//! Such a seed has to fail, and only for its own reason. So an entry can neither hide another fault
//! nor outlive its limit.

struct KnownLimit {
    /// The test that runs many seeds of the suite.
    long_test: &'static str,
    seed: u64,
    /// How the only fault of the seed starts.
    fault: &'static str,
    reason: &'static str,
}

const KNOWN_LIMITS: &[KnownLimit] = &[
    KnownLimit {
        long_test: "many_seeds_of_traffic",
        seed: 64_100,
        fault: "lasting overload: ",
        reason: "trouble that the rate does not explain gets one clone first (docs/autoscaling-rules.md)",
    },
    KnownLimit {
        long_test: "many_seeds_of_traffic",
        seed: 64_192,
        fault: "lasting overload: ",
        reason: "a collapse gets four times the droplets for half an hour (docs/autoscaling-rules.md)",
    },
    KnownLimit {
        long_test: "many_seeds_of_traffic",
        seed: 65_140,
        fault: "lasting overload: ",
        reason: "a collapse gets four times the droplets for half an hour (docs/autoscaling-rules.md)",
    },
    KnownLimit {
        long_test: "many_seeds_of_rollouts",
        seed: 156,
        fault: "the removals in minutes ",
        reason: "an overload just before a release teaches no limit (docs/autoscaling-rules.md)",
    },
    KnownLimit {
        long_test: "many_seeds_of_rollouts",
        seed: 1791,
        fault: "Update from minute 2 rejects a good version",
        reason: "an overload makes a new droplet fail its health check (docs/release-rules.md)",
    },
    KnownLimit {
        long_test: "many_seeds_of_rollouts",
        seed: 34_256,
        fault: "an overload lasts from minute ",
        reason: "a version that needs far more work looks like an overload (docs/release-rules.md)",
    },
    KnownLimit {
        long_test: "many_seeds_of_rollouts",
        seed: 34_206,
        fault: "Update from minute 2 fails",
        reason: "at the maximum, a canary that carries an overload stays (docs/release-rules.md)",
    },
    KnownLimit {
        long_test: "many_seeds_of_faults",
        seed: 71_719,
        fault: "<blind-removal> ",
        reason: "a metric that stops counts as late for twelve minutes (docs/failures.md)",
    },
    KnownLimit {
        long_test: "many_seeds_of_faults",
        seed: 31_260,
        fault: "<blind-addition> ",
        reason: "full CPUs can add more droplets than are needed (docs/autoscaling-rules.md)",
    },
    KnownLimit {
        long_test: "many_seeds_of_faults",
        seed: 34_192,
        fault: "<requests> ",
        reason: "changes that keep failing cost many requests (docs/api.md)",
    },
    KnownLimit {
        long_test: "many_seeds_of_faults",
        seed: 33_108,
        fault: "<requests> ",
        reason: "changes that keep failing cost many requests (docs/api.md)",
    },
    KnownLimit {
        long_test: "many_seeds_of_incidents",
        seed: 33_120,
        fault: "false or unknown in [5758, 6290]: web002 went off",
        reason: "a droplet's problem ends when its removal starts (docs/recording.md)",
    },
    KnownLimit {
        long_test: "many_seeds_of_waits",
        seed: 40_355,
        fault: "law 4: ",
        reason: "with late reads, `attach` keeps the lock until the deletion of its droplet is certain \
                 (docs/operations.md)",
    },
    KnownLimit {
        long_test: "many_seeds_of_emergencies",
        seed: 25,
        fault: "the scale-up has waited for ",
        reason: "the recovery of an interrupted addition goes before a scale-up (docs/operations.md)",
    },
];

/// Returns the failure of a seed unless it is a known limit, and a failure if a known limit is gone.
/// The first line of a failure is `seed N: ` and the faults, separated by semicolons.
pub fn unexpected_failure(long_test: &str, seed: u64, failure: Option<String>) -> Option<String> {
    let Some(limit) = KNOWN_LIMITS.iter().find(|it| it.long_test == long_test && it.seed == seed)
    else {
        return failure;
    };
    let Some(failure) = failure else {
        return Some(format!(
            "seed {seed} passes. Remove it from the known limits, and correct the manual if this \
             no longer holds: {}",
            limit.reason
        ));
    };

    let faults = failure.lines().next().unwrap_or_default();
    if faults.starts_with(&format!("seed {seed}: {}", limit.fault)) && !faults.contains("; ") {
        return None;
    }
    Some(failure)
}

#[test]
fn a_known_limit_excuses_only_its_own_fault_and_must_still_occur() {
    let KnownLimit { long_test, seed, fault, .. } = KNOWN_LIMITS[0];
    let is_accepted = |long_test, seed, faults: &str| {
        let failure = format!("seed {seed}: {faults}\nthe day; its details");
        unexpected_failure(long_test, seed, Some(failure)).is_none()
    };

    assert!(is_accepted(long_test, seed, fault));
    assert!(!is_accepted(long_test, seed, "another fault"));
    assert!(!is_accepted(long_test, seed, &format!("{fault}; another fault")));
    assert!(!is_accepted(long_test, seed + 1, fault));
    assert!(!is_accepted("another_suite", seed, fault));
    assert!(unexpected_failure(long_test, seed, None).is_some());
    assert_eq!(unexpected_failure(long_test, seed + 1, None), None);
}
