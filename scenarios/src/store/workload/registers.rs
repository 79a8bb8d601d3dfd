//! The register workload: clients that read, write and compare-and-set integer keys, and record
//! each operation in a history.

use std::time::Duration;

use steadfast::process::Context;
use steadfast::runtime::{Clock as _, Entropy as _};
use steadfast::store::{
    Compare, Consistency, KeyRange, Operation, Read, ReadError, Store, TransactError, Transaction,
};
use steadfast::supervision::ChildSpec;
use steadfast_sim::Simulated as _;
use steadfast_sim::history::{HistoryRecorder, RecordedCall, Value};

/// The name of the history that clients record, and of its checker.
pub(crate) const HISTORY: &str = "registers";

/// Prefix of all register keys.
pub(super) const PREFIX: &str = "register/";

/// Number of registers.
const REGISTERS: u64 = 3;

/// The registers of a store, accessed with a given client behaviour.
struct Registers {
    store: Store,
    behavior: ClientBehavior,
}

impl Registers {
    /// Maps a random number to a register name.
    fn name(number: u64) -> String {
        format!("{PREFIX}{}", number % REGISTERS)
    }

    /// Reads the value of a register, which is null until it is first written.
    async fn value(&self, register: &str) -> Result<Value, ReadError> {
        let consistency = if self.behavior == ClientBehavior::ReadsLocally {
            Consistency::Local
        } else {
            Consistency::Linearizable
        };
        let read = Read::new(KeyRange::key(register)).consistency(consistency);
        let found = self.store.read(read).await?.into_first();
        Ok(found.map_or(Value::Null, |entry| number_of(&entry.value.to_string())))
    }

    /// Reads a register, records the result and returns the value.
    async fn read(&self, register: &str, call: RecordedCall) -> Option<Value> {
        match self.value(register).await {
            Ok(value) => {
                call.ok(value.clone());
                Some(value)
            }
            // A failed read has no effect, whatever the error.
            Err(_) => {
                call.failed();
                None
            }
        }
    }

    /// Writes a register and records the result.
    async fn write(&self, register: &str, value: u64, call: RecordedCall) {
        let change = Transaction::of([Operation::put(register, value.to_string())]);
        self.change(change, call).await;
    }

    /// Writes a register if its value is still `old`, and records the result.
    async fn swap(&self, register: &str, old: &Value, new: u64, call: RecordedCall) {
        if self.behavior == ClientBehavior::NonAtomicSwap {
            match self.value(register).await {
                Ok(value) if value == *old => self.write(register, new, call).await,
                Ok(_) => call.ok(false),
                Err(_) => call.failed(),
            }
            return;
        }
        let same = match old {
            Value::Int(old) => Compare::value(register, old.to_string()),
            Value::Null | Value::Bool(_) | Value::Text(_) | Value::List(_) => {
                Compare::missing(register)
            }
        };
        let change = Transaction::when([same]).then([Operation::put(register, new.to_string())]);
        self.change(change, call).await;
    }

    async fn change(&self, change: Transaction, call: RecordedCall) {
        use TransactError::Unknown;
        let mut result = self.store.transact(change.clone()).await;
        if matches!(result, Err(Unknown(_))) && self.behavior == ClientBehavior::Retries {
            result = self.store.transact(change).await;
        }
        match result {
            Ok(done) if done.succeeded => call.ok(()),
            Ok(_) => call.ok(false),
            Err(Unknown(_)) if self.behavior == ClientBehavior::AssumesSuccess => call.ok(()),
            Err(Unknown(_)) if self.behavior != ClientBehavior::AssumesFailure => call.unknown(),
            Err(_) => call.failed(),
        }
    }
}

fn number_of(text: &str) -> Value {
    text.parse::<i64>().map_or(Value::Null, Value::Int)
}

/// The way in which a client interprets the store's results.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClientBehavior {
    /// Records each result as returned.
    Correct,
    /// Reads from the local replica and treats the result as current.
    ReadsLocally,
    /// Treats an indeterminate write as successful.
    AssumesSuccess,
    /// Treats an indeterminate write as failed without effect.
    AssumesFailure,
    /// Implements compare-and-set as a non-atomic read followed by a write.
    NonAtomicSwap,
    /// Retries an indeterminate write and records only the second result.
    Retries,
}

/// Maximum delay between two operations of a client, in milliseconds.
const PAUSE_MAX: u64 = 120;

/// Returns a child that runs a register client.
pub(crate) fn register_client(
    name: &'static str,
    store: &Store,
    behavior: ClientBehavior,
) -> ChildSpec {
    let store = store.clone();
    ChildSpec::worker(name, move |context| {
        let store = store.clone();
        client(context, name, Registers { store, behavior })
    })
}

/// Performs random register operations forever, and records them in the history under
/// `name`.
async fn client(context: Context, name: &'static str, registers: Registers) {
    let runtime = context.simulator();
    let recorder = HistoryRecorder::of_node(runtime, HISTORY);
    let process = format!("{}/{name}", context.id().node);
    let mut rng = runtime.stream(&process);
    let mut seen = Value::Null;
    // Values are unique and identify their writer.
    let mut value = u64::from(context.id().node.0) * 1_000_000_000 + rng.below(900_000) * 1_000;
    loop {
        runtime
            .sleep(Duration::from_millis(1 + rng.below(PAUSE_MAX)))
            .await;
        let register = Registers::name(rng.next_u64());
        let invoke = |op: &str, argument: Value| {
            recorder.invoke(process.as_str(), op, Some(register.as_str()), argument)
        };
        value += 1;
        match rng.below(5) {
            0 | 1 => {
                let call = invoke("read", Value::Null);
                if let Some(value) = registers.read(&register, call).await {
                    seen = value;
                }
            }
            2 | 3 => {
                let call = invoke("cas", (seen.clone(), Value::from(value)).into());
                registers.swap(&register, &seen, value, call).await;
            }
            _ => {
                let call = invoke("write", value.into());
                registers.write(&register, value, call).await;
            }
        }
    }
}
