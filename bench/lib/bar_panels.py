"""Draws horizontal bars with error bars as SVG: one row for each system, one panel for each condition."""
import html
import statistics
from dataclasses import dataclass

from lib.plot import GREY, WIDTH, short

OURS, PEER, FAINT = "#60a5fa", "#a8b2c1", "#e2e6ec"  # light enough for the error bars to show
INK = "#1f2937"
LEFT, TOP, ROW_HEIGHT, BAR_HEIGHT = 170, 96, 28, 18
LABEL_WIDTH = 64  # after the longest bar of a panel


@dataclass(frozen=True)
class Row:
    name: str
    color: str
    values: list[list[float]]  # for each panel, one for each repeat


def text(x: float, y: float, words: str, style: str = "") -> str:
    return f"<text x='{x:.1f}' y='{y:.1f}' {style}>{html.escape(words)}</text>"


def bar(left: float, middle: float, scale: float, values: list[float], color: str) -> list[str]:
    """The median as a bar and a label, with whiskers from the minimum to the maximum."""
    median, low, high = statistics.median(values), left + min(values) * scale, left + max(values) * scale
    shapes = [(f"<rect x='{left:.1f}' y='{middle - BAR_HEIGHT / 2:.1f}' width='{median * scale:.1f}' "
               f"height='{BAR_HEIGHT}' fill='{color}'/>"),
              text(high + 6, middle + 4.5, short(float(f"{median:.3g}")))]
    if len(values) > 1:
        shapes.append(f"<path d='M{low:.1f},{middle - 4}v8m0,-4H{high:.1f}m0,-4v8' fill='none' stroke='{INK}'/>")
    return shapes


def chart(title: str, subtitle: str, panels: list[str], rows: list[Row]) -> str:
    bottom, panel_width = TOP + len(rows) * ROW_HEIGHT, (WIDTH - LEFT) / len(panels)
    middles = [TOP + (number + 0.5) * ROW_HEIGHT for number in range(len(rows))]
    shapes = [text(20, 28, title, "font-size='18' font-weight='600'"), text(20, 48, subtitle, f"fill='{GREY}'")]
    shapes += [text(LEFT - 10, middle + 4.5, row.name, "text-anchor='end'") for row, middle in zip(rows, middles)]
    for panel, name in enumerate(panels):
        left = LEFT + panel * panel_width
        scale = (panel_width - LABEL_WIDTH) / max((value for row in rows for value in row.values[panel]), default=1)
        shapes.append(text(left, TOP - 12, name, "font-weight='600'"))
        for row, middle in zip(rows, middles):
            if row.values[panel]:
                shapes += bar(left, middle, scale, row.values[panel], row.color)
        shapes.append(f"<path d='M{left:.1f},{TOP}V{bottom}' stroke='{GREY}'/>")
    height = bottom + 16
    return "\n".join([
        f"<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {WIDTH} {height}' width='{WIDTH}' height='{height}'",
        f"     font-family='system-ui, \"Segoe UI\", \"DejaVu Sans\", sans-serif' font-size='13' fill='{INK}'>",
        f"<rect width='{WIDTH}' height='{height}' fill='#ffffff'/>", *shapes, "</svg>\n"])
