//! A state as an operator sees it, and the check of one that an operator supplies.

use std::collections::{BTreeMap, BTreeSet};

use rmpv::{Integer, Value as Tree};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::{StoredState, decode, encode};
use crate::actor::definition::ClusterActor;
use crate::cluster::encoding::{Body, Encoded, Form, check_fields, from_named, to_named};
use crate::cluster::{catch_errors, truncated};
use crate::label::Label;
use crate::store::Value;

/// The maximum depth of a replacement, in which each container counts twice.
const DEPTH_MAX: usize = 272;

/// The byte that precedes MessagePack in which types have their compact forms. MessagePack does not
/// use it, so an earlier release rejects such a state instead of misreading it.
pub(crate) const COMPACT: u8 = 0xc1;

/// A state version, and MessagePack with names, which may follow [`COMPACT`].
pub(crate) type Named = (u32, Vec<u8>);

/// A state that an operator supplies.
pub(crate) struct Replacement {
    /// The state version if `bytes` is MessagePack, or `None` if it is a stored value.
    pub(crate) version: Option<u32>,
    pub(crate) bytes: Value,
}

/// Returns the names and values of a stored state without its type, or `None` if it is positional.
pub(in crate::actor) fn stored_names(value: &[u8]) -> Result<Option<Named>, Label> {
    let StoredState { version, encoded } = StoredState::parse(value)?;
    let mark = match encoded.form {
        Form::Readable => &[][..],
        Form::Compact => &[COMPACT],
    };
    let named = encoded.inflate()?;
    Ok(named.map(|named| (version, [mark, &named].concat())))
}

/// Returns the names that a type gives to a stored state, unless that would lose a part of it.
pub(in crate::actor) fn typed_names<A: ClusterActor>(value: &[u8]) -> Result<Named, Label> {
    let (actor, _) = decode::<A>(value)?;
    let problem = "it has a value such as `Some(None)`, or is too large with its names";
    stored_names(&encode(&actor)?)?.ok_or_else(|| problem.into())
}

/// Returns the value to store for a replacement, unless the type would reject or alter it.
pub(crate) fn accept<A: ClusterActor>(replacement: &Replacement) -> Result<Value, Label> {
    let Some(version) = replacement.version else {
        let (actor, _) = decode::<A>(&replacement.bytes)?;
        return encode(&actor).map(|_| replacement.bytes.clone());
    };
    let (form, bytes) = match &*replacement.bytes {
        [COMPACT, bytes @ ..] => (Form::Compact, bytes),
        bytes => (Form::Readable, bytes),
    };
    let given = tree(bytes)?;
    if version != A::STATE_VERSION {
        let body = Body::Named;
        let encoded = Encoded { form, body, bytes };
        return encode::<A>(&StoredState { version, encoded }.load()?.0);
    }
    let actor: A = from_named(bytes, form)?;
    if let Some(name) = check_fields(bytes, form, &actor)?.dropped {
        return Err(format!("it has no field {name:?}").into());
    }
    if let Some(path) = altered(&given, &tree(&to_named(&actor, form)?)?) {
        let path = truncated(&path);
        return Err(format!("it would alter or drop a value at state{path}").into());
    }
    encode(&actor)
}

fn tree(mut bytes: &[u8]) -> Result<Tree, Label> {
    catch_errors(|| rmpv::decode::read_value_with_max_depth(&mut bytes, DEPTH_MAX))
}

/// Returns the path of a given value that differs after the type has decoded and encoded it.
fn altered(given: &Tree, kept: &Tree) -> Option<String> {
    let is_same = match (given, kept) {
        (Tree::Map(given), Tree::Map(kept)) => {
            let kept = BTreeMap::from_iter(kept.iter().map(|(key, value)| (digest(key), value)));
            let mut seen = BTreeSet::new();
            return given.iter().find_map(|(key, value)| {
                let rest = match kept.get(&digest(key)) {
                    _ if !seen.insert(digest(key)) => String::new(),
                    Some(kept) => altered(value, kept)?,
                    // The type has read this field, so it is an alias or is skipped.
                    None if key.is_str() => return None,
                    None => String::new(),
                };
                Some(format!("[{key}]{rest}"))
            });
        }
        // A set has its own order.
        _ if digest(given) == digest(kept) => true,
        (Tree::Array(given), Tree::Array(kept)) if given.len() == kept.len() => {
            let mut pairs = given.iter().zip(kept).enumerate();
            return pairs.find_map(|(index, (given, kept))| {
                Some(format!("[{index}]{}", altered(given, kept)?))
            });
        }
        (Tree::F64(given), Tree::F32(kept)) if given.is_finite() => {
            kept.is_finite() && *given as f32 == *kept
        }
        (Tree::F64(given), Tree::F32(kept)) => given.is_nan() == kept.is_nan(),
        (Tree::Integer(given), _) => is_same_integer(*given, kept),
        _ => false,
    };
    (!is_same).then(String::new)
}

/// Returns `true` if `kept` represents an integer in another form: as a float, or as the 16 bytes
/// of a 128-bit integer.
fn is_same_integer(given: Integer, kept: &Tree) -> bool {
    let signed = given.as_i64().map(i128::from);
    let given = signed.or(given.as_u64().map(i128::from));
    if let Tree::Binary(bytes) = kept {
        // A negative number wraps if the type is a `u128`, which the bytes do not show.
        given.is_some_and(|given| given >= 0 && *bytes == given.to_be_bytes())
    } else if let Tree::F32(_) | Tree::F64(_) = kept {
        kept.as_f64().map(|float| float as i128) == given
    } else {
        false
    }
}

/// Returns a hash that ignores the order of elements and the width of floats.
fn digest(tree: &Tree) -> u64 {
    let (kind, sum) = if let Tree::Array(items) = tree {
        (0, items.iter().map(digest).fold(0, u64::wrapping_add))
    } else if let Tree::Map(entries) = tree {
        let entry = |(key, value): &(Tree, Tree)| {
            xxh3_64_with_seed(&digest(value).to_le_bytes(), digest(key))
        };
        (1, entries.iter().map(entry).fold(0, u64::wrapping_add))
    } else if let Tree::F32(float) = tree {
        return digest(&Tree::F64((*float).into()));
    } else {
        let mut bytes = Vec::new();
        rmpv::encode::write_value(&mut bytes, tree).expect("writing to a Vec cannot fail");
        (2, xxh3_64(&bytes))
    };
    xxh3_64_with_seed(&sum.to_le_bytes(), kind)
}
