//! Finds the column for each role, such as time or price. The user's choice comes first, then the
//! vendor's column name, then common names. Ambiguity is an error that names the flag to resolve
//! it.

use super::header::{self, Header, is_among};
use super::vendors;
use crate::error::HeaderError;
use crate::options::{Column, Options, Role, Vendor};

/// What `--columns` calls a value that the file does not have.
const NONE: &str = "none";

/// The search for columns.
pub(super) struct Search<'a> {
    pub(super) header: &'a Header,
    pub(super) vendor: Option<Vendor>,
    /// Explicit assignments of columns to roles: the user's, then the vendor's for a file without a
    /// header. `None` means that the file has no such column.
    said: Vec<(Role, Option<usize>)>,
    /// Whether the records are to be ticks, and the user has chosen no price.
    expects_ticks: bool,
    /// The columns that the user wants ignored.
    ignored: Vec<usize>,
    /// The columns that are used, each with its use.
    pub(super) used: Vec<(String, usize)>,
}

impl<'a> Search<'a> {
    pub(super) fn new(header: &'a Header, options: &Options) -> Result<Self, HeaderError> {
        let vendor = vendors::of(header, options)?;
        let has_price = options.columns.iter().any(|(role, _)| *role == Role::Price);
        let expects_ticks = !options.has_fields() && !has_price;
        let (said, ignored, used) = Default::default();
        let mut search = Self { header, vendor, said, expects_ticks, ignored, used };
        // An ignored column need not exist, because one command may feed files with different
        // columns.
        search.ignored = options.ignored.iter().flat_map(|one| header.find(one)).collect();
        for (role, column) in &options.columns {
            search.note(*role, column)?;
        }
        if !header.has_names() {
            let numbered = vendor.map(|vendor| vendors::numbered(vendor, header.fields()));
            let numbered = numbered.transpose()?.into_iter().flatten();
            search.said.extend(numbered.map(|(role, column)| (role, Some(column))));
            if search.said.is_empty() {
                use HeaderError::{NoHeader, NoHeaderOfRows};
                return Err(if options.has_fields() { NoHeaderOfRows } else { NoHeader });
            }
        }
        Ok(search)
    }

    /// Notes what the user says about a value. A time and a symbol may be made of two columns.
    fn note(&mut self, role: Role, column: &Column) -> Result<(), HeaderError> {
        let first_part = match role {
            Role::Time => Some(Role::Date),
            Role::Symbol => Some(Role::Prefix),
            _ => None,
        };
        let name = match column {
            Column::Named(name) if !self.header.fields().contains(name) => name.as_str(),
            _ => "",
        };
        match (first_part, name.split_once('+')) {
            (Some(first_part), Some((first, second))) => {
                let [first, second] = [first, second].map(|name| self.column(&name.into()));
                self.said.extend([(first_part, Some(first?)), (role, Some(second?))]);
            }
            _ if name == NONE && self.header.find(column).is_empty() => {
                self.said.push((role, None))
            }
            _ => self.said.push((role, Some(self.column(column)?))),
        }
        Ok(())
    }

    /// The one column that the user means.
    pub(super) fn column(&self, column: &Column) -> Result<usize, HeaderError> {
        match *self.header.find(column) {
            [only] => Ok(only),
            [] => Err(HeaderError::NoSuchColumn {
                column: column.clone(),
                listed: self.header.listed(),
            }),
            [first, second, ..] => {
                let [first, second] = [first, second].map(|index| self.header.shown(index));
                Err(HeaderError::AmbiguousName { column: column.clone(), first, second })
            }
        }
    }

    /// Whether the user has said that the file does not have a value.
    pub(super) fn is_denied(&self, role: Role) -> bool {
        self.said.contains(&(role, None))
    }

    /// Whether the user has named the column of a value.
    pub(super) fn is_said(&self, role: Role) -> bool {
        self.said.iter().any(|(other, _)| *other == role)
    }

    /// Whether a column is neither ignored nor explicitly assigned to a role.
    pub(super) fn is_open(&self, column: usize) -> bool {
        !self.ignored.contains(&column) && self.said.iter().all(|(_, said)| *said != Some(column))
    }

    /// The columns that are neither used nor ignored on purpose.
    pub(super) fn left(&self) -> impl Iterator<Item = usize> {
        let is_unused = |column: &usize| self.used.iter().all(|(_, used)| used != column);
        (0..self.header.len()).filter(is_unused).filter(|column| !self.ignored.contains(column))
    }

    /// The column of a value, if there is one.
    pub(super) fn find(&mut self, role: Role) -> Result<Option<usize>, HeaderError> {
        let column = match self.said.iter().find(|(other, _)| *other == role) {
            Some((_, column)) => *column,
            None => self.recognise(role)?,
        };
        self.used.extend(column.map(|column| (role.to_string(), column)));
        Ok(column)
    }

    /// A column that only one vendor or zepto itself writes.
    pub(super) fn special(&mut self, name: &str) -> Option<usize> {
        let column = self.header.position(name).filter(|column| self.is_open(*column))?;
        self.used.push((self.header.shown(column).to_lowercase(), column));
        Some(column)
    }

    /// Assigns an unused column to `role`: the first that matches the space-separated `names`, or
    /// else the column `or`.
    pub(super) fn unused(&mut self, role: Role, names: &str, or: Option<usize>) -> Option<usize> {
        let is_left = |column: &usize| self.left().any(|left| left == *column);
        let named = names.split(' ').filter_map(|name| self.header.position(name));
        let column = named.chain(or).find(is_left)?;
        self.used.push((role.to_string(), column));
        Some(column)
    }

    /// Assigns `column` to `role`, as if the user had specified it.
    pub(super) fn say(&mut self, role: Role, column: usize) {
        self.said.push((role, Some(column)));
    }

    /// Keeps a column from being recognised by its name.
    pub(super) fn close(&mut self, column: usize) {
        self.ignored.push(column);
    }

    /// Marks the column that was found for `role` as unused again.
    pub(super) fn release(&mut self, role: Role) {
        self.used.retain(|(name, _)| *name != role.to_string());
    }

    pub(super) fn need(&mut self, role: Role) -> Result<usize, HeaderError> {
        self.find(role)?.ok_or_else(|| self.missing(role))
    }

    /// The error for a value that no column has.
    pub(super) fn missing(&self, role: Role) -> HeaderError {
        let has = |name: &str| self.header.position(name).is_some();
        if ["open", "high", "low", "close"].into_iter().all(has) && self.expects_ticks {
            return HeaderError::Bars;
        }
        HeaderError::Missing { role, listed: self.header.listed() }
    }

    fn recognise(&self, role: Role) -> Result<Option<usize>, HeaderError> {
        let mut of_vendor = vendors::names_of(self.vendor, role).split(' ');
        let open = |name| self.header.position(name).filter(|column| self.is_open(*column));
        if let Some(column) = of_vendor.find_map(open) {
            return Ok(Some(column));
        }
        let (usual, rare) = header::names_of(role);
        if let Some(column) = self.only(role, |name| is_among(name, usual))? {
            return Ok(Some(column));
        }
        // Skip the rare names for a known vendor, whose files may use them with other meanings.
        let rare = if matches!(self.vendor, None | Some(Vendor::Alpaca)) { rare } else { "" };
        match self.only(role, |name| is_among(name, rare))? {
            None if role == Role::Time => self.only(role, header::is_zoned_time),
            found => Ok(found),
        }
    }

    /// The only open column with a fitting name.
    fn only(&self, role: Role, fits: impl Fn(&str) -> bool) -> Result<Option<usize>, HeaderError> {
        let mut found = (0..self.header.len())
            .filter(|column| fits(self.header.plain(*column)) && self.is_open(*column));
        match (found.next(), found.next()) {
            (Some(first), Some(second)) => {
                let [first, second] = [first, second].map(|column| self.header.shown(column));
                Err(HeaderError::AmbiguousRole { role, first, second })
            }
            (first, _) => Ok(first),
        }
    }
}
