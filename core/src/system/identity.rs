//! The `identity` file, which records the owner of a data directory.
//!
//! It contains the node ID and the cluster name, in the format of `runtime/file_format.rs`.
//! It is written again if it is missing or damaged.

use super::config::SystemConfig;
use crate::label::Label;
use crate::runtime::file_format::{self, FormatError};
use crate::runtime::{AnyRuntime, FileName, Identity as _, Storage as _, StorageError};
use crate::types::NodeId;

const VERSION: u32 = 1;

/// The data directory cannot be used by this node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum DirectoryError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(
        "the data directory belongs to {} of cluster `{}`, but this is {} of cluster `{}`: start each \
         node on its own directory. If it is a copy, or the cluster has a new name, remove its file \
         `identity`",
        .theirs.0, .theirs.1, .ours.0, .ours.1
    )]
    OtherNode {
        theirs: (NodeId, Label),
        ours: (NodeId, Label),
    },
    #[error(
        "the file `identity` in the data directory has format {found}, but this release reads \
         {VERSION}: use the release that wrote it"
    )]
    Version { found: u32 },
}

/// The file was damaged or missing, so the owner of the directory could not be checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the file `identity` in the data directory was damaged or missing, and has been written again"
)]
pub(super) struct Repaired;

/// Returns the name of the file, and its contents for this node.
pub(super) fn file(
    storage: &AnyRuntime,
    config: &SystemConfig,
) -> Result<(FileName, Vec<u8>), StorageError> {
    let bytes = file_format::encode(VERSION, &(storage.node(), &config.cluster));
    Ok((FileName::new("identity")?, bytes))
}

/// Checks that the directory belongs to this node, and claims it if it has no readable owner.
pub(super) async fn claim(
    storage: &AnyRuntime,
    config: &SystemConfig,
) -> Result<Option<Repaired>, DirectoryError> {
    let (file, contents) = file(storage, config)?;
    let ours = (storage.node(), config.cluster.clone());
    let repaired = match storage.read(&file).await {
        Ok(bytes) => match file_format::decode(VERSION, &bytes) {
            Ok(theirs) if theirs == ours => {
                // The previous run may have ended between the write and its sync.
                storage.sync(&file).await?;
                return Ok(None);
            }
            Ok(theirs) => return Err(DirectoryError::OtherNode { theirs, ours }),
            Err(FormatError::Version(found)) => return Err(DirectoryError::Version { found }),
            Err(FormatError::Damaged) => Some(Repaired),
        },
        Err(StorageError::NotFound { .. }) => {
            // The first release wrote none of these files. Later ones write this one first.
            let files = storage.list("store/").await?;
            let is_later =
                |file: &FileName| matches!(file.as_str(), "store/cluster" | "store/mark");
            files.iter().any(is_later).then_some(Repaired)
        }
        Err(error) => return Err(error.into()),
    };
    storage.replace(&file, &contents).await?;
    storage.sync(&file).await?;
    Ok(repaired)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::run;

    #[test]
    fn directory_belongs_to_the_first_node_that_claims_it() {
        run(0, async |node| {
            let storage = node.runtime();
            let shop = SystemConfig::default();
            for _ in 0..2 {
                claim(storage, &shop).await.unwrap();
            }
            let other = SystemConfig {
                cluster: "bank".into(),
                ..SystemConfig::default()
            };
            let error = claim(storage, &other).await.unwrap_err().to_string();
            let expected = "belongs to n1 of cluster `steadfast`, but this is n1 of cluster `bank`";
            assert!(error.contains(expected), "{error}");

            let file = FileName::new("identity").unwrap();
            let theirs = file_format::encode(VERSION, &(NodeId(2), shop.cluster.clone()));
            storage.replace(&file, &theirs).await.unwrap();
            let error = claim(storage, &shop).await.unwrap_err().to_string();
            assert!(error.contains("belongs to n2 of cluster"), "{error}");

            let mut damaged = theirs;
            damaged[9] ^= 1;
            storage.replace(&file, &damaged).await.unwrap();
            assert_eq!(claim(storage, &shop).await, Ok(Some(Repaired)));
            assert_eq!(claim(storage, &shop).await, Ok(None));
        });
    }

    #[test]
    fn missing_file_is_reported_unless_the_data_predates_it() {
        run(0, async |node| {
            let storage = node.runtime();
            let config = SystemConfig::default();
            for (name, expected) in [("store/log", None), ("store/cluster", Some(Repaired))] {
                let file = FileName::new(name).unwrap();
                storage.replace(&file, b"data").await.unwrap();
                assert_eq!(claim(storage, &config).await, Ok(expected));
                let identity = FileName::new("identity").unwrap();
                storage.remove(&identity).await.unwrap();
            }
        });
    }
}
