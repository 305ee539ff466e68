//! The self-contained HTML report of `bench --html`, with throughput and latency charts.

use super::report::Report;
use std::fmt::Write;

const WIDTH: f64 = 720.0;
const HEIGHT: f64 = 220.0;
/// The left margin, for the axis labels.
const LEFT: f64 = 70.0;
/// The number of points in a latency curve.
const STEPS: u32 = 120;

/// Renders the report.
pub(super) fn page(report: &Report<'_>) -> String {
    let seconds: Vec<(f64, f64)> = report
        .results
        .seconds
        .iter()
        .enumerate()
        .map(|(at, (done, _))| (at as f64 + 1.0, *done as f64))
        .collect();
    let rate = chart(&[("all", seconds)], "Requests per second", "s", false);
    // The x axis is logarithmic: at x, one request in 10^x took longer.
    let latencies: Vec<(&str, Vec<(f64, f64)>)> = report
        .kinds()
        .into_iter()
        .map(|(name, histogram)| {
            let at = |step| f64::from(step) * 4.0 / f64::from(STEPS);
            let point = |step| (at(step), histogram.quantile_us(1.0 - 10_f64.powf(-at(step))) / 1e3);
            (name, (1..=STEPS).map(point).collect())
        })
        .collect();
    let latency = chart(&latencies, "Latency in ms, by the fraction of slower requests", "", true);
    format!(
        "<!doctype html>\n<meta charset=\"utf-8\">\n<title>quartet bench</title>\n<style>body{{font:15px sans-serif;margin:2em;color:#222}}pre{{font-size:14px}}</style>\n<h1>quartet bench</h1>\n<pre>{}</pre>\n{rate}\n{latency}\n",
        escape_html(&report.to_string())
    )
}

/// Escapes text for HTML.
fn escape_html(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

fn chart(lines: &[(&str, Vec<(f64, f64)>)], title: &str, unit: &str, is_logarithmic: bool) -> String {
    const COLOURS: [&str; 3] = ["#1f6feb", "#2da44e", "#bf3989"];
    let points = || lines.iter().flat_map(|(_, points)| points);
    let (first, last) = points().fold((f64::MAX, 0.0_f64), |(low, high), (x, _)| (low.min(*x), high.max(*x)));
    let top = points().map(|(_, y)| *y).fold(1e-9, f64::max) * 1.05;
    let x_of = |x: f64| LEFT + (x - first) / (last - first).max(1e-9) * (WIDTH - LEFT - 10.0);
    let y_of = |y: f64| HEIGHT - 25.0 - y / top * (HEIGHT - 45.0);
    let mut svg = format!(
        "<h2>{}</h2>\n<svg viewBox=\"0 0 {WIDTH} {HEIGHT}\" width=\"{WIDTH}\" font-size=\"12\" font-family=\"sans-serif\">",
        escape_html(title)
    );
    for part in 0..=4 {
        let y = top * f64::from(part) / 4.0;
        let digits = usize::from(top < 100.0) * 2;
        let _infallible = write!(
            svg,
            "<path d=\"M{LEFT} {at:.1}H{WIDTH}\" stroke=\"#ddd\"/><text x=\"{}\" y=\"{:.1}\" text-anchor=\"end\">{y:.digits$}</text>",
            LEFT - 6.0,
            y_of(y) + 4.0,
            at = y_of(y)
        );
    }
    let marks = if is_logarithmic { vec![1.0, 2.0, 3.0, 4.0] } else { vec![first, last] };
    for mark in marks {
        let text = if is_logarithmic {
            format!("1 in {}", 10_u32.pow(mark as u32))
        } else {
            format!("{mark:.0} {unit}")
        };
        let _infallible = write!(
            svg,
            "<text x=\"{:.1}\" y=\"{}\" text-anchor=\"middle\">{text}</text>",
            x_of(mark).clamp(LEFT + 20.0, WIDTH - 30.0),
            HEIGHT - 6.0
        );
    }
    for (at, (name, points)) in lines.iter().enumerate() {
        let path: Vec<String> =
            points.iter().map(|(x, y)| format!("{:.1},{:.1}", x_of(*x), y_of(*y))).collect();
        let colour = COLOURS[at % COLOURS.len()];
        let _infallible = write!(
            svg,
            "<polyline points=\"{}\" fill=\"none\" stroke=\"{colour}\" stroke-width=\"2\"/><text x=\"{}\" y=\"14\" fill=\"{colour}\">{name}</text>",
            path.join(" "),
            LEFT + 10.0 + 70.0 * at as f64
        );
    }
    svg + "</svg>"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_escaped() {
        assert_eq!(escape_html("<b a=\"1\">&"), "&lt;b a=&quot;1&quot;&gt;&amp;");
        let one = chart(&[("all", vec![(1.0, 5.0)])], "<x>", "s", false);
        assert!(one.contains("&lt;x&gt;") && one.contains("polyline") && !one.contains("NaN"), "{one}");
    }
}
