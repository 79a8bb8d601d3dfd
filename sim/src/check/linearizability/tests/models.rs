//! Tests of each model's semantics.

use super::fixture::{checked, verdict};
use crate::check::linearizability::{Counter, Kv, Lock, Register};

const YES: &str = "linearizable";
const NO: &str = "not linearizable";

#[test]
fn read_returns_last_write() {
    let text = "1 :invoke :write 3|1 :ok :write 3|2 :invoke :read nil|2 :ok :read";
    let read = |value: &str| verdict(&Register, &format!("{text} {value}"));
    assert_eq!(read("3"), YES);
    assert_eq!(read("nil"), NO);
    assert_eq!(read("4"), NO);
}

#[test]
fn read_concurrent_with_write_returns_either_value() {
    let text = "1 :invoke :write 3|2 :invoke :read nil|2 :ok :read";
    let read = |value: &str| verdict(&Register, &format!("{text} {value}|1 :ok :write 3"));
    assert_eq!([read("3"), read("nil"), read("4")], [YES, YES, NO]);
}

#[test]
fn indeterminate_write_takes_effect_at_most_once() {
    let begin = "1 :invoke :write 1|1 :info :write :timed-out|2 :invoke :write 2|2 :ok :write 2";
    let reads = |values: &[u8]| {
        let mut text = begin.to_owned();
        for value in values {
            text += &format!("|2 :invoke :read nil|2 :ok :read {value}");
        }
        verdict(&Register, &text)
    };
    assert_eq!(reads(&[2, 2]), YES);
    assert_eq!(reads(&[2, 1, 1]), YES);
    assert_eq!(reads(&[1]), YES);
    assert_eq!(reads(&[2, 1, 2]), NO);
    // An operation still pending at the end of the history is indeterminate.
    let open = "1 :invoke :write 1|2 :invoke :read nil|2 :ok :read 1";
    assert_eq!(verdict(&Register, open), YES);
}

#[test]
fn failed_write_has_no_effect() {
    let text = "1 :invoke :write 1|1 :fail :write 1|2 :invoke :read nil|2 :ok :read";
    assert_eq!(verdict(&Register, &format!("{text} 1")), NO);
    assert_eq!(verdict(&Register, &format!("{text} nil")), YES);
}

#[test]
fn cas_succeeds_only_if_value_matches() {
    let text = "1 :invoke :write 1|1 :ok :write 1|2 :invoke :cas";
    let cas = |old: u8, answer: &str| {
        verdict(&Register, &format!("{text} [{old} 5]|2 :ok :cas {answer}"))
    };
    assert_eq!([cas(1, "[1 5]"), cas(1, "true"), cas(1, "nil")], [YES; 3]);
    assert_eq!(cas(2, "true"), NO);
    assert_eq!([cas(1, "false"), cas(2, "false")], [NO, YES]);
}

#[test]
fn keys_are_independent() {
    let text = "1 :invoke :write [x 1]|1 :ok :write [x 1]|1 :invoke :read [y nil]|1 :ok :read";
    let result = checked(&Register, &format!("{text} [y nil]"));
    assert_eq!((result.verdict.word(), result.keys), (YES, 2));
    assert_eq!(verdict(&Register, &format!("{text} [y 1]")), NO);
}

#[test]
fn appends_concatenate_and_empty_string_is_not_missing() {
    let text = "1 :invoke :append [k a]|1 :ok :append [k a]|1 :invoke :append [k b]|1 :ok :append [k b]|1 :invoke :get [k nil]|1 :ok :get";
    // The response has the same key as the call.
    assert_eq!(verdict(&Kv, &format!("{text} [k ab]")), YES);
    assert_eq!(verdict(&Kv, &format!("{text} [k ba]")), NO);
    let get = "2 :invoke :get [k nil]|2 :ok :get";
    let put = |text: &str, seen: &str| {
        let history = format!("1 :invoke :{text}|1 :ok :{text}|{get} [k {seen}]");
        verdict(&Kv, &history)
    };
    assert_eq!(put("put [k \"\"]", "\"\""), YES);
    assert_eq!(put("put [k \"\"]", "nil"), NO);
    assert_eq!(put("put [other x]", "nil"), YES);
    assert_eq!(put("put [other x]", "\"\""), YES);
}

#[test]
fn lock_has_one_holder() {
    let acquire =
        |process: u8| format!("{process} :invoke :acquire nil|{process} :ok :acquire nil");
    let release =
        |process: u8| format!("{process} :invoke :release nil|{process} :ok :release nil");
    let history = |parts: &[String]| verdict(&Lock, &parts.join("|"));
    assert_eq!(history(&[acquire(1), release(1), acquire(2)]), YES);
    assert_eq!(history(&[acquire(1), acquire(2)]), NO);
    assert_eq!(history(&[acquire(1), release(2)]), NO);
    assert_eq!(history(&[acquire(1), acquire(1)]), NO);
    let refused = "2 :invoke :acquire nil|2 :ok :acquire false".to_owned();
    assert_eq!(history(&[acquire(1), refused.clone()]), YES);
    assert_eq!(history(&[refused]), NO);
}

#[test]
fn indeterminate_release_admits_holder_with_higher_token() {
    let text = "1 :invoke :acquire nil|1 :ok :acquire 7|1 :invoke :release nil|1 :info :release nil|2 :invoke :acquire nil|2 :ok :acquire";
    let acquire = |token: &str| verdict(&Lock, &format!("{text} {token}"));
    assert_eq!([acquire("8"), acquire("nil")], [YES, YES]);
    assert_eq!(acquire("7"), NO, "the token must rise");
}

#[test]
fn counter_includes_each_addition_once() {
    let read = |value: &str| {
        let text = "1 :invoke :add 2|1 :ok :add 2|2 :invoke :add 3|2 :info :add :timed-out";
        let read = "3 :invoke :read nil|3 :ok :read";
        verdict(&Counter, &format!("{text}|{read} {value}"))
    };
    assert_eq!(["2", "5", "3", "8"].map(read), [YES, YES, NO, NO]);
}

#[test]
fn counter_starts_at_zero_and_add_returns_sum() {
    let add = |answer: &str| {
        let text = "1 :invoke :cas [0 4]|1 :ok :cas [0 4]|1 :invoke :add -1|1 :ok :add";
        verdict(&Counter, &format!("{text} {answer}"))
    };
    assert_eq!([add("nil"), add("3"), add("2")], [YES, YES, NO]);
    // Jepsen repeats what was added.
    assert_eq!(add("-1"), YES);
    let full = "1 :invoke :write 9223372036854775807|1 :ok :write nil|1 :invoke :add 1|1";
    let overflow = |end: &str| verdict(&Counter, &format!("{full} {end}"));
    assert_eq!(overflow(":ok :add nil"), NO);
    assert_eq!(overflow(":info :add :timed-out"), YES);
}
