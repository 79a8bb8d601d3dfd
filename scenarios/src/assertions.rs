//! The reachability assertions of the library and of the built-in scenarios. A sweep observes only
//! those that it evaluates, so `--require-assertions` needs this list to detect the others.

pub(crate) const ASSERTIONS: &[&str] = &[
    "a checkpoint is cancelled",
    "a holder is stopped for a lost lock",
    "a registry is drained",
    "a rejected row shares its batch",
    "steadfast.actor.call_is_shed",
    "steadfast.actor.checkpoint_is_unchanged",
    "steadfast.actor.confirmation_is_fenced",
    "steadfast.actor.is_passivated",
    "steadfast.actor.save_conflicts",
    "steadfast.actor.save_is_fenced",
    "steadfast.cluster.activation_conflicts",
    "steadfast.cluster.busy_child_is_closed",
    "steadfast.cluster.cast_is_sent_again",
    "steadfast.cluster.children_are_rebalanced",
    "steadfast.cluster.full_mailbox_closes",
    "steadfast.cluster.host_loses_its_lease",
    "steadfast.cluster.host_write_conflicts",
    "steadfast.cluster.link_is_superseded",
    "steadfast.cluster.mailbox_is_full",
    "steadfast.cluster.peer_stops_during_a_message",
    "steadfast.cluster.record_is_fetched",
    "steadfast.cluster.sender_lacks_credit",
    "steadfast.cluster.stop_ends_the_quorum",
    "steadfast.cluster.suspension_is_ended",
    "steadfast.cluster.unseen_child_is_found",
    "steadfast.cluster.view_is_reloaded",
    "steadfast.coordination.entry_exists_already",
    "steadfast.coordination.entry_is_fenced",
    "steadfast.coordination.holder_is_fenced",
    "steadfast.coordination.old_leader_is_fenced",
    "steadfast.store.old_leader_is_silenced",
    "the database fences a save",
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::*;

    /// Adds the names in the calls of `sometimes`: literals, or constants of the same file.
    fn scan(path: &Path, names: &mut BTreeSet<String>) {
        if let Ok(entries) = path.read_dir() {
            for entry in entries {
                scan(&entry.unwrap().path(), names);
            }
        } else if path.extension() == Some("rs".as_ref()) && !path.ends_with("src/assertions.rs") {
            let text = std::fs::read_to_string(path).unwrap();
            let lines = text.lines().map(str::trim);
            let code: String = lines.filter(|line| !line.starts_with("//")).collect();
            for call in code.split(".sometimes(").skip(1) {
                let constant = format!("const {}: &str = \"", call.split(',').next().unwrap());
                let rest = call
                    .strip_prefix('"')
                    .or_else(|| code.split(&constant).nth(1));
                let name = rest.and_then(|rest| rest.split('"').next());
                names.extend(name.map(str::to_owned));
            }
        }
    }

    #[test]
    fn list_equals_the_assertions_in_the_source() {
        let package = Path::new(env!("CARGO_MANIFEST_DIR"));
        // The published package lacks the library's source.
        if package.join("Cargo.toml.orig").exists() {
            return;
        }
        let mut names = BTreeSet::new();
        scan(&package.join("src"), &mut names);
        scan(&package.join("../core/src"), &mut names);
        assert_eq!(Vec::from_iter(names), ASSERTIONS);
    }
}
