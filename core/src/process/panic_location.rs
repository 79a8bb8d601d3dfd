//! Records the source locations of panics. `catch_unwind` yields only the payload; the
//! location is available only to the panic hook.

use std::cell::RefCell;
use std::sync::Once;

use crate::runtime::panic_text;

thread_local! {
    /// The message and location of the last panic on this thread.
    static LAST: RefCell<Option<(String, String)>> = const { RefCell::new(None) };
}

/// Installs a panic hook that records locations and then calls the previous hook.
#[allow(dead_code, reason = "only the production runtime calls it")]
pub(crate) fn install_hook() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let previous = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if let Some(location) = panic.location() {
                let location = format!("{}:{}", location.file(), location.line());
                LAST.set(Some((panic_text(panic.payload()), location)));
            }
            previous(panic);
        }));
    });
}

/// Returns the location of the last panic on this thread, if its message was `text`.
pub(super) fn take(text: &str) -> Option<Box<str>> {
    let (last, location) = LAST.take()?;
    (last == text).then(|| location.into())
}

/// The location of a caught panic that is resumed later, possibly on another thread.
pub(crate) struct Suspended(Option<(String, String)>);

pub(crate) fn suspend() -> Suspended {
    Suspended(LAST.take())
}

impl Suspended {
    pub(crate) fn resume(self) {
        LAST.set(self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn location_of_a_caught_panic_is_returned_once() {
        install_hook();
        let line = line!() + 1;
        let caught = std::panic::catch_unwind(|| panic!("no tea")).unwrap_err();
        let text = panic_text(&*caught);
        let location = take(&text).unwrap();
        let expected = format!("panic_location.rs:{line}");
        assert!(location.ends_with(&expected), "{location}");
        assert_eq!(take(&text), None);
    }
}
