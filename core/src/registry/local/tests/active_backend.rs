//! Tests of replacing a backend during a read.

use std::cell::Cell;
use std::sync::Arc;

use super::fixture::{both, done, process, wanted};
use crate::registry::Backend;
use crate::registry::facade::ActiveBackend;
use crate::registry::local::LocalOptions;

#[test]
fn who_reads_the_first_backend_while_it_is_replaced_reads_the_next() {
    let backends = both(&LocalOptions::new()).into_iter();
    let backends = backends.map(|(_, backend)| Arc::new(backend) as Arc<dyn Backend>);
    let backends: Vec<_> = backends.collect();
    for backend in &backends {
        done(backend.register(wanted("a", 1))).unwrap();
    }
    let [first, next] = &*backends else {
        panic!("there are two");
    };
    let active = ActiveBackend::new(first.clone());
    let asked = Cell::new(0);
    let found = active.read(|backend| {
        asked.set(asked.get() + 1);
        if asked.get() == 1 {
            active.replace(next.clone());
        }
        backend.whereis("s", "a")
    });
    assert_eq!((found, asked.get()), (Ok(Some(process(1))), 2));
    // The previous backend's data is dropped, although its handle is kept.
    assert_eq!((first.stats().entries(), first.scopes()), (0, Vec::new()));
    assert_eq!(active.with(|backend| backend.kind()), next.kind());
}
