//! Aligned tables.

use comfy_table::ColumnConstraint::LowerBoundary;
use comfy_table::presets::NOTHING;
use comfy_table::{CellAlignment, Width};
use zepto_core::text;

/// Rows under headings, built column by column. Each column is as wide as its widest cell.
#[derive(Debug)]
pub struct Table<R> {
    rows: Vec<(R, Vec<String>)>,
    columns: Vec<(&'static str, CellAlignment)>,
}

impl<R> Table<R> {
    /// A table with a row for each of these, and no column yet.
    pub fn of(rows: impl IntoIterator<Item = R>) -> Self {
        Self { rows: rows.into_iter().map(|row| (row, Vec::new())).collect(), columns: Vec::new() }
    }

    /// Adds a column of words.
    #[must_use]
    pub fn left<T: ToString>(mut self, heading: &'static str, cell: impl Fn(&R) -> T) -> Self {
        self.rows.iter_mut().for_each(|(row, cells)| cells.push(cell(row).to_string()));
        self.columns.push((heading, CellAlignment::Left));
        self
    }

    /// Adds a column of numbers.
    #[must_use]
    pub fn right<T: ToString>(mut self, heading: &'static str, cell: impl Fn(&R) -> T) -> Self {
        self.rows.iter_mut().for_each(|(row, cells)| cells.push(cell(row).to_string()));
        self.columns.push((heading, CellAlignment::Right));
        self
    }

    /// Adds a column of counts, with their digits in groups.
    #[must_use]
    pub fn count(self, heading: &'static str, cell: impl Fn(&R) -> u64) -> Self {
        self.right(heading, |row| text::count(cell(row)))
    }

    /// The headings and the rows.
    pub fn text(self) -> String {
        self.page(&mut Vec::new())
    }

    /// The text of one page of a long table. `widths` is empty before the first page. Later pages
    /// have no headings, and no narrower columns.
    pub fn page(self, widths: &mut Vec<u16>) -> String {
        let mut table = comfy_table::Table::new();
        table.load_style(NOTHING).set_header(self.columns.iter().map(|(heading, _)| *heading));
        table.discover_columns();
        for (column, (_, align)) in table.column_iter_mut().zip(&self.columns) {
            column.set_padding((0, 2)).set_cell_alignment(*align);
        }
        table.set_constraints(widths.iter().map(|width| LowerBoundary(Width::Fixed(width + 2))));
        table.add_rows(self.rows.into_iter().map(|(_, cells)| cells));
        let headings = usize::from(!widths.is_empty());
        *widths = table.column_max_content_widths();
        table.trim_fmt().lines().skip(headings).flat_map(|line| [line, "\n"]).collect()
    }
}

/// The text of a cell, or a dash if there is none or it is empty.
pub fn or_dash(cell: Option<impl ToString>) -> String {
    cell.map(|cell| cell.to_string()).filter(|text| !text.is_empty()).unwrap_or_else(|| "-".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(rows: &[(&'static str, u64)]) -> Table<(&'static str, u64)> {
        Table::of(rows.to_vec()).left("NAME", |row| row.0).count("N", |row| row.1)
    }

    #[test]
    fn columns_fit_their_widest_cell() {
        let mut widths = Vec::new();
        let first = table(&[("a", 1), ("longer", 1000)]).page(&mut widths);
        assert_eq!(first, "NAME        N\na           1\nlonger  1,000\n");
        assert_eq!(table(&[("c", 2)]).page(&mut widths), "c           2\n", "no second heading");
        assert_eq!(table(&[]).text(), "NAME  N\n");
    }

    #[test]
    fn cells_keep_their_spaces() {
        let text =
            table(&[("AAPL  250221C00250000", 1), ("OED1 SI 20260320 PS EU C 138 0", 2)]).text();
        let rows: Vec<&str> = text.lines().skip(1).collect();
        assert!(rows[0].starts_with("AAPL  250221C00250000  "), "{text}");
        assert_eq!(rows[1], "OED1 SI 20260320 PS EU C 138 0  2");
    }
}
