//! The names that a session holds or is waiting for, tracked to reject requests that would
//! self-deadlock.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::label::Label;
use crate::sync::Mutex;
use crate::types::LockKind;

/// The recipe and the name.
type Name = (&'static str, Label);

/// The names of one session.
#[derive(Default)]
pub(crate) struct Claims(Mutex<BTreeMap<Name, LockKind>>);

impl Claims {
    /// Claims all of the names, which must be distinct, or none if one is already claimed.
    pub(crate) fn claim(
        self: &Arc<Self>,
        recipe: &'static str,
        names: &[Label],
        kind: LockKind,
    ) -> Result<Claim, AlreadyClaimed> {
        let mut claims = self.0.lock();
        let names: Vec<_> = names.iter().map(|name| (recipe, name.clone())).collect();
        if let Some(((_, name), kind)) = names.iter().find_map(|name| claims.get_key_value(name)) {
            let name = name.clone();
            let kind = *kind;
            return Err(AlreadyClaimed { name, kind });
        }
        claims.extend(names.iter().map(|name| (name.clone(), kind)));
        let claims = self.clone();
        Ok(Claim { claims, names })
    }
}

/// A name that the session holds or waits for already.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AlreadyClaimed {
    pub(crate) name: Label,
    pub(crate) kind: LockKind,
}

/// A guard for claimed names. Dropping it releases them.
pub(crate) struct Claim {
    claims: Arc<Claims>,
    names: Vec<Name>,
}

impl Claim {
    /// Changes the kind of the claimed locks.
    pub(crate) fn set_kind(&self, kind: LockKind) {
        let mut claims = self.claims.0.lock();
        for name in &self.names {
            claims.insert(name.clone(), kind);
        }
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let mut claims = self.claims.0.lock();
        for name in &self.names {
            claims.remove(name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mutexes(claims: &Arc<Claims>, names: &[&str]) -> Result<Claim, AlreadyClaimed> {
        let names: Vec<_> = names.iter().map(|name| Label::from(*name)).collect();
        claims.claim("mutex", &names, LockKind::Mutex)
    }

    #[test]
    fn claimed_name_is_rejected_until_it_is_released() {
        let claims = Arc::new(Claims::default());
        let own = mutexes(&claims, &["a"]);
        let again = mutexes(&claims, &["a"]);
        let name = "a".into();
        let kind = LockKind::Mutex;
        assert_eq!(again.err(), Some(AlreadyClaimed { name, kind }));
        assert!(claims.claim("rw", &["a".into()], LockKind::Read).is_ok());
        drop(own);
        assert!(mutexes(&claims, &["a"]).is_ok());
    }

    #[test]
    fn conflict_on_one_name_claims_none() {
        let claims = Arc::new(Claims::default());
        let own = mutexes(&claims, &["b"]);
        assert!(mutexes(&claims, &["a", "b"]).is_err());
        let other = mutexes(&claims, &["a", "c"]);
        assert!(own.is_ok() && other.is_ok());
    }
}
