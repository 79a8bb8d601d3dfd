//! Tests of diagrams of small handwritten runs, and of pages in a browser.

mod browser;
mod charts;
mod fixture;
mod formats;
mod interaction;
mod latency;
mod pages;
