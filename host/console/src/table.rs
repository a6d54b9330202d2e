//! Aligned tables.

use core::fmt::{Alignment, Display, Write};
use unicode_width::UnicodeWidthStr;
use zepto_core::text;

/// Rows under headings, built column by column. Each column is as wide as its widest cell.
#[derive(Debug)]
pub struct Table<R> {
    rows: Vec<R>,
    columns: Vec<Column>,
}

/// The heading and the cells of a column, in one text.
#[derive(Debug)]
struct Column {
    text: String,
    /// Where each cell begins, the heading first, and where the last one ends.
    bounds: Vec<usize>,
    alignment: Alignment,
}

impl Column {
    fn cell(&self, line: usize) -> &str {
        &self.text[self.bounds[line]..self.bounds[line + 1]]
    }
}

fn width(cell: &str) -> usize {
    if cell.is_ascii() { cell.len() } else { cell.width() }
}

impl<R> Table<R> {
    /// A table with a row for each of these, and no column yet.
    pub fn of(rows: impl IntoIterator<Item = R>) -> Self {
        Self { rows: rows.into_iter().collect(), columns: Vec::new() }
    }

    /// Adds a column of words.
    #[must_use]
    pub fn left<T: Display>(self, heading: &str, cell: impl Fn(&R) -> T) -> Self {
        self.column(heading, Alignment::Left, cell)
    }

    /// Adds a column of numbers.
    #[must_use]
    pub fn right<T: Display>(self, heading: &str, cell: impl Fn(&R) -> T) -> Self {
        self.column(heading, Alignment::Right, cell)
    }

    /// Adds a column before all others, with the same word in each row.
    #[must_use]
    pub fn first(self, heading: &str, word: &str) -> Self {
        let mut table = self.left(heading, |_| word);
        table.columns.rotate_right(1);
        table
    }

    fn column<T: Display>(
        mut self,
        heading: &str,
        alignment: Alignment,
        cell: impl Fn(&R) -> T,
    ) -> Self {
        let mut text = heading.to_owned();
        let mut bounds = vec![0, heading.len()];
        for row in &self.rows {
            write!(text, "{}", cell(row)).expect("a string takes any text");
            bounds.push(text.len());
        }
        self.columns.push(Column { text, bounds, alignment });
        self
    }

    /// Adds a column of counts, with their digits in groups.
    #[must_use]
    pub fn count(self, heading: &str, cell: impl Fn(&R) -> u64) -> Self {
        self.right(heading, |row| text::count(cell(row)))
    }

    /// The headings and the rows.
    pub fn text(self) -> String {
        self.page(&mut Vec::new())
    }

    /// The text of one page of a long table. `widths` is empty before the first page. Later pages
    /// have no headings, and no narrower columns.
    pub fn page(self, widths: &mut Vec<usize>) -> String {
        let lines = usize::from(!widths.is_empty())..=self.rows.len();
        widths.resize(self.columns.len(), 1);
        for (column, widest) in self.columns.iter().zip(&mut *widths) {
            *widest = lines.clone().map(|line| width(column.cell(line))).fold(*widest, usize::max);
        }
        let mut text = String::new();
        for line in lines {
            for (column, widest) in self.columns.iter().zip(&*widths) {
                let cell = column.cell(line);
                let spare = widest - width(cell);
                let before = if column.alignment == Alignment::Right { spare } else { 0 };
                text.extend(core::iter::repeat_n(' ', before));
                text.push_str(cell);
                text.extend(core::iter::repeat_n(' ', spare - before + 2));
            }
            text.truncate(text.trim_end_matches(' ').len());
            text.push('\n');
        }
        text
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
        assert_eq!(table(&[("\u{65e5}\u{7d4c}", 3)]).text(), "NAME  N\n\u{65e5}\u{7d4c}  3\n");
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
