//! A history in Jepsen's conventions, as the JSON that elle-cli reads.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::history::{Event, EventType};

/// The fields that a completion takes from its invocation if it lacks them.
const INHERITED: [&str; 3] = ["f", "key", "value"];

/// A process of the history.
struct Client {
    number: usize,
    invocation: Option<Map<String, Value>>,
}

/// The events so far.
#[derive(Default)]
pub(super) struct Export {
    lines: Vec<String>,
    clients: BTreeMap<String, Client>,
    next_number: usize,
}

impl Export {
    pub(super) fn add(&mut self, original: &Event<'_>) {
        let name = original.process.as_str();
        let kind = original.kind();
        let mut event = original.fields.clone();
        if let Some(op) = event.remove("op") {
            event.entry("f").or_insert(op);
        }
        // In Jepsen, an indeterminate operation stays in flight, so its process invokes no other.
        let known = self.clients.remove(name);
        let known = known.filter(|client| kind != EventType::Invoke || client.invocation.is_none());
        let mut client = known.unwrap_or_else(|| {
            self.next_number += 1;
            Client {
                number: self.next_number - 1,
                invocation: None,
            }
        });
        if let Some(mut invocation) = client.invocation.take() {
            for (field, value) in INHERITED
                .iter()
                .filter_map(|field| invocation.remove_entry(*field))
            {
                event.entry(field).or_insert(value);
            }
        }
        let own: [(&str, Value); 5] = [
            ("index", self.lines.len().into()),
            ("time", (original.time.as_nanos() as u64).into()),
            ("process", client.number.into()),
            ("client", name.into()),
            ("type", original.type_name().into()),
        ];
        event.extend(own.map(|(field, value)| (field.to_owned(), value)));
        event.entry("value").or_insert(Value::Null);
        client.invocation = (kind == EventType::Invoke).then(|| event.clone());
        self.lines.push(Value::Object(event).to_string());
        if kind != EventType::Info {
            self.clients.insert(name.to_owned(), client);
        }
    }

    /// Returns the file: an array with one event on each line.
    pub(super) fn text(&self) -> String {
        format!("[{}]\n", self.lines.join(",\n"))
    }
}
