//! Compiles only with the project's flag, patch, macro and build script.

/// ```
/// assert_eq!(app::MENU, ("tea", "patched", 7));
/// assert!(!std::path::Path::new("src").is_symlink());
/// ```
#[cfg(own_flag)]
pub const MENU: (&str, &str, u8) = (env!("MENU"), fnv::SOURCE, macros::seven!());

pub use courier;
