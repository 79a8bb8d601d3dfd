//! Possible causes of a failure. They depend on the real machine, so they are not in the trace.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::run::os::SharedList;

/// The number of bytes after which no more hints are kept.
const BYTES_MAX: u64 = 256 * 1024;

/// The number of items that a sentence lists. The latest are the closest to the failure.
const LISTED_MAX: usize = 8;

/// One item of the list that replaces `{}` in a sentence.
#[derive(Serialize, Deserialize)]
struct Hint {
    sentence: String,
    item: String,
}

/// The hints that the processes of a test's runs share, unless no file could be created.
pub(crate) struct Hints(Option<SharedList<Hint>>);

impl Hints {
    pub(super) fn new() -> Self {
        Self(SharedList::new().ok())
    }

    pub(super) fn add(&self, sentence: &str, items: &[String]) {
        if let Some(list) = &self.0
            && list.size().is_ok_and(|size| size < BYTES_MAX)
        {
            for item in items {
                let hint = Hint {
                    sentence: sentence.to_owned(),
                    item: item.clone(),
                };
                // A failed write only loses the hint.
                drop(list.push(&hint));
            }
        }
    }

    /// Removes the hints of the runs so far, and returns them as lines of a report.
    pub(crate) fn take(&self) -> Vec<String> {
        let Some(list) = &self.0 else {
            return Vec::new();
        };
        let hints = list.read().unwrap_or_default();
        // After a failure, a report also has the hints of other runs.
        drop(list.truncate(0));
        let mut lists = BTreeMap::<String, Vec<String>>::new();
        for Hint { sentence, item } in hints {
            let items = lists.entry(sentence).or_default();
            items.retain(|known| *known != item);
            items.push(item);
        }
        let mut lines = Vec::new();
        for (sentence, items) in lists {
            let omitted = items.len().saturating_sub(LISTED_MAX);
            let mut list = items[omitted..].join(", ");
            if omitted > 0 {
                list += &format!(" and {omitted} more");
            }
            lines.push(format!("hint: {}", sentence.replacen("{}", &list, 1)));
        }
        lines
    }
}
