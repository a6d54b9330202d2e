//! The files of `page/`, compiled into the program as they are.

/// The page loads only from its own origin, runs no inline code, and cannot turn text into HTML.
pub const CONTENT_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; \
    frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

/// A file of the page.
#[derive(Debug)]
pub struct File {
    /// The path of its URL.
    pub path: &'static str,
    /// Its media type.
    pub content_type: &'static str,
    /// Its content.
    pub text: &'static str,
}

macro_rules! files {
    ($($content_type:literal: $($name:literal)+;)+) => {
        &[
            File {
                path: "/",
                content_type: "text/html; charset=utf-8",
                text: include_str!("../page/index.html"),
            },
            $($(File {
                path: concat!("/page/", $name),
                content_type: concat!($content_type, "; charset=utf-8"),
                text: include_str!(concat!("../page/", $name)),
            },)+)+
        ]
    };
}

/// All files.
pub const FILES: &[File] = files! {
    "text/javascript": "main.js" "book.js" "candles.js" "catalogue.js" "charts.js" "choices.js"
        "clients.js" "cluster.js" "dom.js" "format.js" "map.js" "poll.js" "range.js" "rates.js"
        "search.js" "ticks.js" "work.js" "uplot/uPlot.iife.min.js";
    "text/css": "style.css" "uplot/uPlot.min.css";
    "image/svg+xml": "icon.svg";
    "text/plain": "uplot/LICENSE";
};
