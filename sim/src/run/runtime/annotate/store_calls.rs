//! Annotates the store calls of the user's code.

use steadfast::Label;
use steadfast::runtime::NodeId;

use super::annotate;
use crate::run::runtime::State;
use crate::trace::annotation::ProgramEvent;
use crate::trace::conventions::is_library_process;

/// Attributes a call to the running task. Only a test needs this: scenarios record their histories.
pub(crate) fn on_store_call(
    state: &mut State,
    now: u64,
    node: NodeId,
    key: &Label,
    text: &str,
    is_error: bool,
) {
    let caller = state.polled_task(node);
    if state.journal.ownership.is_in_test() && !is_library_process(&caller) {
        annotate(state, now, node, || ProgramEvent::StoreCall {
            caller,
            key: key.clone(),
            text: text.to_owned(),
            is_error,
        });
    }
}
