//! The alert for a certificate that expires.

use std::sync::{Arc, Mutex};

use serde_json::Value;

use super::{Service, cluster};
use crate::certificates::{certificate, serve};
use crate::cloud::server::Server;
use crate::poll;
use crate::simulated_api::Api;

#[test]
fn it_goes_to_the_receivers_of_all_events_and_to_those_that_name_it() {
    let mut api = Api::new(1, 0.4);
    let _proxy = serve(&mut api, &Arc::new(Mutex::new(certificate("custom", "verified", 9))));
    let receivers = [(); 3].map(|()| Server::always(200, ""));
    let [all, named, other] = receivers.each_ref().map(|server| &server.address);
    let notify = format!(
        "notify = [{{ webhook = '{other}', events = ['disk_full'] }}, {{ webhook = '{all}' }}, {{ \
         webhook = '{named}', events = ['certificate_expiring'] }}]\n"
    );
    let mut service = Service::start(&api, &(notify + &cluster("web", "web")), &[]);
    service.wait_for("the certificate shop expires in 9 days");
    for server in &receivers[..2] {
        poll::until("notification", || !server.asked().is_empty());
        assert_eq!(
            serde_json::from_str::<Value>(&server.asked()[0].body).unwrap()["event"],
            "certificate_expiring"
        );
    }
    assert!(receivers[2].asked().is_empty());
}
