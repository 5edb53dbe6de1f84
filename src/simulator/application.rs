//! An application that is full before its processors are, and a health check that fails under load.
//! Both only exist if a scenario lists them among its troubles.

/// The load balancer gives up on a droplet after three checks in a row have timed out.
const FAILING_CHECKS_S: f64 = 35.0;

/// The workers of an application. Each handles one request at a time.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Workers {
    pub count: u16,
    /// The share of the processors that the requests use while all workers are busy.
    pub cpu_share: f64,
    /// A request fails once it has waited this long for a worker.
    pub timeout_s: f64,
}

/// What the workers have made of the requests of one step.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Intake {
    /// The requests per second that a worker has started.
    pub started_per_second: f64,
    pub timeouts_per_second: f64,
    /// The share of the time in which no worker is free.
    pub all_busy_share: f64,
    pub wait_s: f64,
}

/// The state of the application on one droplet.
#[derive(Debug, Clone, Copy, Default)]
pub struct Application {
    waiting_requests: f64,
    /// How long the application has been dropping requests without a break.
    overloaded_s: f64,
    /// How much longer the application fails the health check.
    rest_s: f64,
}

impl Application {
    /// Passes requests to the workers. `processor_rate` is the number of requests per second that
    /// would keep all processors busy.
    pub fn take_in(
        &mut self,
        workers: Option<Workers>,
        seconds: f64,
        requests_per_second: f64,
        processor_rate: f64,
    ) -> Intake {
        let Some(workers) = workers else {
            self.waiting_requests = 0.0;
            return Intake { started_per_second: requests_per_second, ..Intake::default() };
        };

        let full_rate = processor_rate * workers.cpu_share;
        let requests = requests_per_second * seconds + self.waiting_requests;
        let started = requests.min(full_rate * seconds);
        let left_over = requests - started;
        self.waiting_requests = left_over.min(full_rate * workers.timeout_s);

        // A single worker makes requests wait long before it is full, and a large pool does not.
        let busy_share = started / seconds / full_rate;
        Intake {
            started_per_second: started / seconds,
            timeouts_per_second: (left_over - self.waiting_requests) / seconds,
            all_busy_share: busy_share.powi(i32::from(workers.count)),
            wait_s: self.waiting_requests / full_rate,
        }
    }

    /// Lets time pass for the health check. `rest_s` is how long overload makes the check fail, if
    /// it does so at all.
    pub fn update_health(&mut self, seconds: f64, drops_requests: bool, rest_s: Option<f64>) {
        self.rest_s = (self.rest_s - seconds).max(0.0);
        self.overloaded_s = if drops_requests { self.overloaded_s + seconds } else { 0.0 };
        if let Some(rest_s) = rest_s
            && self.overloaded_s >= FAILING_CHECKS_S
        {
            self.rest_s = rest_s;
        }
    }

    /// Returns true while overload makes the application fail the health check.
    pub fn is_resting(&self) -> bool {
        self.rest_s > 0.0
    }

    pub fn is_overloaded(&self) -> bool {
        self.overloaded_s > 0.0 || self.is_resting()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WORKERS: Workers = Workers { count: 8, cpu_share: 0.3, timeout_s: 5.0 };

    #[test]
    fn requests_beyond_the_workers_wait_and_then_time_out() {
        let mut application = Application::default();
        let mut take_in = |rate| application.take_in(Some(WORKERS), 10.0, rate, 100.0);
        let rounded = |intake: Intake| {
            [intake.started_per_second, intake.timeouts_per_second, intake.wait_s]
                .map(|value| format!("{value:.0}"))
        };
        assert_eq!(rounded(take_in(20.0)), ["20", "0", "0"]);
        assert_eq!(rounded(take_in(45.0)), ["30", "0", "5"]);
        assert_eq!(rounded(take_in(45.0)), ["30", "15", "5"]);
        assert_eq!(rounded(take_in(10.0)), ["25", "0", "0"]);
    }

    #[test]
    fn an_overloaded_application_fails_its_check_rests_and_returns() {
        let mut application = Application::default();
        let resting = [true, true, true, false, false].map(|drops_requests| {
            application.update_health(15.0, drops_requests, Some(25.0));
            application.is_resting()
        });
        assert_eq!(resting, [false, false, true, true, false]);

        application.update_health(600.0, true, None);
        assert!(application.is_overloaded() && !application.is_resting());
    }
}
