//! The layout of a file whose records are rows with fields.
//!
//! Invariant: each column with a name is used or ignored on purpose. Any other is refused, since
//! its values would be lost.

use zepto_abi::Kind;
use zepto_core::fields::Fields;

use super::details::Details;
use super::field_values::PRICES;
use super::header::{self, Header};
use super::kinds::Kinds;
use super::layout::{self, Layout};
use super::numbers::Scale;
use super::search::Search;
use super::typed::INDEX;
use crate::error::{HeaderError, clip};
use crate::options::{Clock, Column, EmptySide, Options, Role, Target, Vendor};

/// The names that the start of a bar has in files without a usual time.
const STARTS: &str = "windowstart opentime starttime start t";
/// The columns that Databento adds to every record, and that no field has to take.
const OF_DATABENTO: &str =
    "rtype publisherid instrumentid tsevent tsrecv tsindelta sequence channelid";
/// Columns that an error lists.
const LISTED_MAX: usize = 10;

/// The columns of the fields.
#[derive(Clone, Debug)]
pub(super) struct FieldColumns {
    /// By field: its column, if the file has one. For [`Target::Unknown`], all further columns.
    pub(super) by_field: Vec<Option<usize>>,
}

impl FieldColumns {
    pub(super) fn columns(&self) -> impl Iterator<Item = usize> {
        self.by_field.iter().flatten().copied()
    }
}

impl Layout {
    /// Finds the columns of rows. Fields come before the symbol and the time, so that they may have
    /// any name.
    pub(super) fn of_fields(header: Header, options: &Options) -> Result<Self, HeaderError> {
        use Role::{Date, Nanos, Prefix, Received, Suffix, Symbol, Time, Zone};
        let is_by_receipt = options.clock == Clock::Receive;
        let is_of_rows = |role: Role| {
            matches!(role, Time | Date | Nanos | Zone | Symbol | Prefix | Suffix)
                || role == Received && is_by_receipt
        };
        if let Some(&(role, _)) = options.columns.iter().find(|(role, _)| !is_of_rows(*role)) {
            return Err(HeaderError::RoleNotForRows { role });
        }
        let mut search = Search::new(&header, options)?;
        let mut by_field = match &options.target {
            Target::Rows(fields) => find_fields(&mut search, fields, options)?,
            Target::Ticks | Target::Unknown => Vec::new(),
        };
        let received = if is_by_receipt { search.find(Received)? } else { None };
        let is_open = |names| header.position(names).filter(|column| search.is_open(*column));
        let has_time = search.is_said(Time) || header.has_time() || header.has(Date);
        if let Some(start) = STARTS.split(' ').find_map(is_open).filter(|_| !has_time) {
            search.say(Time, start);
        }
        let time = layout::time(&mut search, options, received, false)?;
        let mut find = |role| if options.symbol.is_none() { search.find(role) } else { Ok(None) };
        let (prefix, symbol, suffix) = (find(Prefix)?, find(Symbol)?, find(Suffix)?);
        if symbol.is_none() && options.symbol.is_none() && options.target != Target::Unknown {
            return Err(search.missing(Symbol));
        }
        let zone = layout::zone(&search, options, time.time)?;
        let filters = layout::filters(&mut search, options)?;
        let vendor = search.vendor;
        let renamed = layout::renamed(&mut search, options);
        let left = Vec::from_iter(search.left());
        let unknown = left.iter().copied().filter(|column| !is_needless(&search, options, *column));
        let unknown = Vec::from_iter(unknown);
        if let Target::Rows(fields) = &options.target {
            check(&header, fields, &by_field, &unknown)?;
            check_price_scale(&header, fields, &by_field, options)?;
        } else {
            search.used.extend(unknown.iter().map(|column| ("field".to_owned(), *column)));
            by_field.extend(unknown.into_iter().map(Some));
        }
        let used = search.used;
        Ok(Self {
            unit: layout::unit(&header, options, time.time),
            header,
            vendor,
            filters,
            time,
            received: None,
            symbol,
            prefix,
            suffix,
            exchange: None,
            contract: Vec::new(),
            renamed,
            fields: Some(FieldColumns { by_field }),
            table: None,
            kind: Kinds::Constant(Kind::OTHER),
            side: None,
            correction: None,
            sales: None,
            event: None,
            possible_total: None,
            quote: None,
            deeper: Vec::new(),
            details: Details::default(),
            has_details: false,
            empty_side: EmptySide::Unchanged,
            exported: None,
            zone,
            scale: Scale::of(options, vendor == Some(Vendor::Databento)),
            is_strict: false,
            used,
            left,
        })
    }

    /// Whether the file begins like an export of rows, which spells symbols in its own way.
    pub(crate) fn may_be_export_of_rows(&self) -> bool {
        self.fields.is_some() && self.header.fields().iter().take(2).eq(["symbol", "time"])
    }

    /// If the records are rows, the column that each of them has, also one without any value.
    pub(crate) fn time_of_rows(&self) -> Option<usize> {
        self.fields.as_ref().map(|_| self.time.time)
    }
}

/// Gives each field its column: the user's, or that of its name. Case and punctuation count only
/// where they decide.
fn find_fields(
    search: &mut Search<'_>,
    fields: &Fields,
    options: &Options,
) -> Result<Vec<Option<usize>>, HeaderError> {
    let header = search.header;
    let mut by_field = vec![None; fields.len()];
    for (name, column) in &options.field_columns {
        let unknown =
            || HeaderError::NoSuchField { name: clip(name.as_bytes()), fields: listed(fields) };
        let column = search.column(column)?;
        by_field[fields.index_of(name).ok_or_else(unknown)?] = Some(column);
        search.close(column);
    }
    for is_exact in [true, false].into_iter().filter(|_| header.has_names()) {
        for (field, found) in fields.iter().zip(&mut by_field).filter(|(_, it)| it.is_none()) {
            let plain = header::plain(&field.name);
            let fits = |column: &usize| match &header.fields()[*column] {
                name if is_exact => *name == field.name,
                name => header::plain(name) == plain || header.plain(*column) == plain,
            };
            let mut all = (0..header.len()).filter(fits).filter(|column| search.is_open(*column));
            *found = all.next();
            if let Some((first, second)) = found.zip(all.next()) {
                let [first, second] = [first, second].map(|column| header.shown(column));
                let column = Column::Named(field.name.clone());
                return Err(HeaderError::AmbiguousName { column, first, second });
            }
            found.iter().for_each(|column| search.close(*column));
        }
    }
    let named = fields.iter().zip(&by_field);
    search.used.extend(named.filter_map(|(field, column)| Some((field.name.clone(), (*column)?))));
    Ok(by_field)
}

/// Whether a column that is not used loses nothing of a row.
fn is_needless(search: &Search<'_>, options: &Options, column: usize) -> bool {
    let header = search.header;
    let name = header.plain(column);
    let (symbols, _) = header::names_of(Role::Symbol);
    name.is_empty() && (!header.has_names() || header.fields()[column].is_empty())
        || header.fields()[column] == INDEX
        || search.vendor == Some(Vendor::Databento) && header::is_among(name, OF_DATABENTO)
        || options.symbol.is_some() && header::is_among(name, symbols)
}

fn check(
    header: &Header,
    fields: &Fields,
    by_field: &[Option<usize>],
    unknown: &[usize],
) -> Result<(), HeaderError> {
    if !unknown.is_empty() {
        let shown = Vec::from_iter(unknown.iter().take(LISTED_MAX).map(|it| header.shown(*it)));
        let more = if unknown.len() > LISTED_MAX { " and more" } else { "" };
        return Err(HeaderError::ColumnWithoutField {
            columns: format!("`{}`{more}", shown.join("`, `")),
            ignored: shown.join(","),
            fields: listed(fields),
        });
    }
    if by_field.iter().all(Option::is_none) {
        return Err(HeaderError::NoColumnOfField { fields: listed(fields) });
    }
    Ok(())
}

/// Refuses a scale of prices where no column has any.
fn check_price_scale(
    header: &Header,
    fields: &Fields,
    by_field: &[Option<usize>],
    options: &Options,
) -> Result<(), HeaderError> {
    let mut read = fields.iter().zip(by_field).filter_map(|(field, at)| Some((field, (*at)?)));
    let has_price =
        read.any(|(it, at)| PRICES.contains(&&*it.name) || PRICES.contains(&header.plain(at)));
    if options.price_exponent.is_some() && !has_price {
        return Err(HeaderError::NoPriceToScale);
    }
    Ok(())
}

/// The first fields, for an error.
fn listed(fields: &Fields) -> String {
    let names = Vec::from_iter(fields.iter().take(LISTED_MAX).map(|field| field.name.as_str()));
    names.join(", ") + if fields.len() > LISTED_MAX { " and more" } else { "" }
}
