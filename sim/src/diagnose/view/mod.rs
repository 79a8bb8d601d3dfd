//! Visualizes runs as HTML pages, Mermaid diagrams and Perfetto traces.
//!
//! [`html`] writes a self-contained page with a space-time diagram and an event list, which
//! opens at the failure. [`mermaid`] draws the few messages and events around the failure,
//! small enough for an issue. [`perfetto`] writes trace events for
//! <https://ui.perfetto.dev>. Use [`Diagram`] to draw part of a run.

mod chart;
mod describe;
mod diagram;
mod html;
mod mermaid;
mod perfetto;
#[cfg(test)]
mod tests;

pub use diagram::Diagram;
pub use html::{EVENTS_MAX, html};
pub use mermaid::mermaid;
pub use perfetto::perfetto;

/// Renamed to [`Diagram`].
#[deprecated(note = "renamed to `Diagram`")]
pub type Picture<'a> = Diagram<'a>;
