//! Reads the query string of a request as the arguments of a command.

use std::collections::BTreeMap;

use axum::extract::Query;
use axum::http::Uri;
use clap::FromArgMatches;

use super::parser::Parser;
use super::problem::Problem;
use super::routes::Route;

/// The parameters of a request, all of which its route has.
#[derive(Debug)]
pub(super) struct Parameters {
    pub route: &'static Route,
    pub symbols: Vec<String>,
    /// By name. A switch has an empty value.
    values: BTreeMap<&'static str, String>,
}

impl Parameters {
    /// A parameter without a value counts as absent, except that it turns a switch on.
    pub(super) fn read(route: &'static Route, uri: &Uri) -> Result<Self, Problem> {
        let pairs = Query::<Vec<(String, String)>>::try_from_uri(uri);
        let Query(pairs) = pairs.map_err(|why| Problem::invalid(why.body_text()))?;
        let mut read = Self { route, symbols: Vec::new(), values: BTreeMap::new() };
        pairs.into_iter().try_for_each(|(name, value)| read.take(&name, value))?;
        Ok(read)
    }

    fn take(&mut self, given: &str, value: String) -> Result<(), Problem> {
        let Self { route, symbols, values } = self;
        let invalid = |why: &str| Err(Problem::invalid(format!("parameter {given:?}: {why}")));
        let Some(name) = route.parameters().find(|name| *name == given.replace('_', "-")) else {
            let known = Vec::from_iter(route.parameters()).join(", ");
            return invalid(&format!("{} has only {known}", route.path));
        };
        let is_switch = route.flag(name).is_some_and(|flag| !flag.get_action().takes_values());
        let choices = route.own(name).map_or(&[][..], |own| own.values);
        let is_list = name == "symbol" && !route.is_write();
        let value = match value.as_str() {
            // An empty variable of a dashboard must not select all symbols.
            names if name == "symbol" && names.split(',').any(str::is_empty) => {
                return invalid("a name is empty");
            }
            names if is_list => {
                symbols.extend(names.split(',').map(str::to_owned));
                return Ok(());
            }
            "" | "true" if is_switch => String::new(),
            "false" if is_switch => return Ok(()),
            _ if is_switch => return invalid("write true or false"),
            "" => return Ok(()),
            other if !choices.is_empty() && !choices.contains(&other) => {
                return invalid(&format!("write one of {}", choices.join(", ")));
            }
            _ => value,
        };
        if values.insert(name, value).is_some() { invalid("it is given twice") } else { Ok(()) }
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    pub(super) fn allows_gaps(&self) -> bool {
        self.get("gaps") == Some("allow")
    }

    /// The arguments of a command: the flags, then the name of a `query` if any, and the symbols.
    pub(super) fn arguments<A: FromArgMatches>(
        &self,
        parser: &Parser,
        query: Option<&str>,
    ) -> Result<A, Problem> {
        let flags = self.values.iter().filter(|(name, _)| self.route.flag(name).is_some());
        // With `=` and `--`, no text of a caller is read as another flag.
        let flags = flags.map(|(name, value)| match value.as_str() {
            "" => format!("--{name}"),
            value => format!("--{name}={value}"),
        });
        let words = ["--"].into_iter().chain(query).map(str::to_owned).chain(self.symbols.clone());
        parser.parse(flags.chain(words)).map_err(|error| {
            let text = error.to_string();
            let sentence = text.trim_start_matches("error: ").split("\n\n").next().unwrap_or("");
            Problem::invalid(Vec::from_iter(sentence.lines().map(str::trim)).join(" "))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::routes::QUERY;
    use super::*;
    use crate::query::QueryArgs;

    fn trades(query: &str) -> Result<QueryArgs, Problem> {
        let uri = format!("/v1/trades?{query}").parse().unwrap();
        Parameters::read(Route::at(false, "/v1/trades").unwrap(), &uri)?
            .arguments(&QUERY, Some("trades"))
    }

    #[test]
    fn text_of_a_caller_never_becomes_a_flag() {
        let args = trades("symbol=--secret-file=x,--&symbol=A+B%26&from=&with_quotes").unwrap();
        assert_eq!(args.symbols, ["--secret-file=x", "--", "A B&"]);
        assert!(args.join.with_quotes && args.selection.times.from.is_none());
        for (query, text) in [
            ("secret-file=x", "has only symbol, star"),
            ("at=h:1", "has only"),
            ("limit=--csv", "invalid value '--csv'"),
            ("limit=1&limit=2", "twice"),
            ("symbol=", "empty"),
            ("with-quotes=no", "true or false"),
            ("format=xml", "one of json, jsonl"),
            ("after=1s", "--with-quotes"),
        ] {
            let error = trades(query).unwrap_err().to_string();
            assert!(error.contains(text), "{query}: {error}");
        }
    }
}
