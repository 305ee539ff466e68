//! Formats tables with aligned columns.

use proto::values::printable::escape;

/// Formats a table whose columns are as wide as their widest cell, two spaces apart. Cells are
/// escaped.
pub fn columns(headers: &[&str], rows: Vec<Vec<String>>) -> String {
    let mut table = vec![headers.iter().map(|&head| head.to_owned()).collect()];
    table.extend(rows.iter().map(|row| row.iter().map(|cell| escape(cell).into_owned()).collect()));
    let width =
        |column: usize| table.iter().map(|row: &Vec<String>| row[column].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..headers.len()).map(width).collect();
    let mut out = String::new();
    for row in &table {
        let cells: Vec<String> =
            row.iter().zip(&widths).map(|(cell, &width)| format!("{cell:width$}")).collect();
        out.push_str(cells.join("  ").trim_end());
        out.push('\n');
    }
    out
}
