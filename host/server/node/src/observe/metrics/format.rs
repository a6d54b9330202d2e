//! The two text formats of the metrics page. OpenMetrics is what Prometheus prefers. Other scrapers
//! read only the older format 0.0.4, in which the name of a counter has the suffix of its samples.

/// A text format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// OpenMetrics 1.0.0.
    OpenMetrics,
    /// Prometheus 0.0.4.
    Plain,
}

impl Format {
    /// The format that a client prefers, by its Accept header. Without one, OpenMetrics.
    pub(crate) fn of(accept: Option<&str>) -> Self {
        let Some(accept) = accept else { return Self::OpenMetrics };
        let open = quality(accept, ["application/openmetrics-text", "application/*", "*/*"]);
        let plain = quality(accept, ["text/plain", "text/*", "*/*"]);
        if open > 0.0 && open >= plain { Self::OpenMetrics } else { Self::Plain }
    }

    /// The value of the Content-Type header.
    pub(crate) fn content_type(self) -> &'static str {
        match self {
            Self::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
            Self::Plain => "text/plain; version=0.0.4; charset=utf-8",
        }
    }

    /// Converts a page from OpenMetrics.
    pub(crate) fn convert(self, page: String) -> String {
        if self == Self::OpenMetrics {
            return page;
        }
        let mut text = String::with_capacity(page.len());
        let mut lines = page.lines().filter(|line| *line != "# EOF").peekable();
        while let Some(line) = lines.next() {
            // The line with the type comes after the one with the description.
            let typed = if line.starts_with("# HELP ") { lines.peek() } else { Some(&line) };
            let name =
                typed.and_then(|line| line.strip_prefix("# TYPE ")?.strip_suffix(" counter"));
            match name {
                Some(name) => text += &line.replacen(name, &format!("{name}_total"), 1),
                None => text += line,
            }
            text.push('\n');
        }
        text
    }
}

/// How much a client wants a type, from 0 to 1. `names` are the type and its wildcards.
fn quality(accept: &str, names: [&str; 3]) -> f32 {
    let wanted = |name: &str| {
        accept.split(',').find_map(|range| {
            let mut parts = range.split(';').map(str::trim);
            let is_it = parts.next().is_some_and(|range| range.eq_ignore_ascii_case(name));
            let quality = parts.find_map(|part| part.strip_prefix("q=")?.parse().ok());
            is_it.then_some(quality.unwrap_or(1.0))
        })
    };
    names.into_iter().find_map(wanted).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accept_header_decides() {
        let prometheus = "application/openmetrics-text;version=1.0.0;q=0.5,\
                          text/plain;version=0.0.4;q=0.3,*/*;q=0.2";
        for accept in [None, Some("*/*"), Some(prometheus), Some("application/*")] {
            assert_eq!(Format::of(accept), Format::OpenMetrics, "{accept:?}");
        }
        let victoria = "text/plain;version=0.0.4;q=1,*/*;q=0.1";
        for accept in ["text/plain;version=0.0.4", victoria, "text/html", "", "*/*;q=x, text/*"] {
            let format = Format::of(Some(accept));
            assert_eq!(format == Format::Plain, !accept.starts_with("*/*"), "{accept:?}");
        }
    }

    #[test]
    fn counters_are_named_like_their_samples() {
        let page = "# HELP a_b A b\n# TYPE a_b counter\na_b_total{c=\"a_b\"} 1\n# HELP d D\n\
                    # TYPE d gauge\nd 2.0\n# EOF\n";
        let plain = "# HELP a_b_total A b\n# TYPE a_b_total counter\na_b_total{c=\"a_b\"} 1\n\
                     # HELP d D\n# TYPE d gauge\nd 2.0\n";
        assert_eq!(Format::Plain.convert(page.into()), plain);
        assert_eq!(Format::OpenMetrics.convert(page.into()), page);
    }
}
