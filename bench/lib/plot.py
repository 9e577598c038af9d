"""Draws lines, points and bars as SVG, in the look of the charts of `Client load`."""
import html
import math
import statistics

WIDTH, HEIGHT = 960, 470
LEFT, RIGHT, TOP, BOTTOM = 84, WIDTH - 40, 96, HEIGHT - 62
GREY = "#6b7280"
COLORS = ["#2563eb", "#d97706", "#059669", "#7c3aed", "#dc2626", "#0891b2"]


class Axis:
    """Maps values to pixels."""

    def __init__(self, values, begin, end, logarithmic=False):
        self.begin, self.end, self.logarithmic = begin, end, logarithmic
        top = max(values, default=1)
        if logarithmic:
            low = min(values, default=1)
            steps = [factor * 10.0 ** power for power in range(-4, 10) for factor in (1, 2, 5)]
            self.low = max(step for step in steps if step <= low * 1.0001)
            self.high = min(step for step in steps if step >= max(top, self.low * 9.9) * 0.9999)
            powers = self.high / self.low > 1001
            self.ticks = [s for s in steps if self.low * 0.999 <= s <= self.high * 1.001
                          and (not powers or math.isclose(math.log10(s), round(math.log10(s)), abs_tol=1e-9))]
        else:
            top = top or 1
            power = 10.0 ** math.floor(math.log10(top))
            step = power * next(s for limit, s in ((1, 0.2), (2, 0.25), (5, 0.5), (10, 1)) if top / power <= limit * 1.0001)
            if top <= 10 and all(v == int(v) for v in values):
                step = max(1, round(step))
            self.low, self.high = 0, step * math.ceil(top / step - 1e-9)
            self.ticks = [i * step for i in range(round(self.high / step) + 1)]

    def place(self, value):
        value = min(max(value, self.low), self.high)
        share = (math.log(value / self.low) / math.log(self.high / self.low) if self.logarithmic
                 else (value - self.low) / (self.high - self.low))
        return self.begin + share * (self.end - self.begin)


def width(text):
    """Pixels of a text, roughly: fonts differ."""
    return sum(4.5 if letter in "iljtfr'., " else 11 if letter in "mwMW" else 9 if letter.isupper() else 7.8 for letter in text)


def short(value):
    """1.5k, 20, 0.25."""
    for size, unit in ((1e6, "M"), (1e3, "k")):
        if abs(value) >= size * 0.9999:
            return f"{value / size:.6g}{unit}"
    return f"{value:.6g}"


class Canvas:
    """What all charts have: titles, a legend, a y axis with its grid."""

    def __init__(self, title, subtitle, y):
        self.out, self.y, self.legend_end = [], y, LEFT
        self.text(LEFT, 28, title, "font-size='18' font-weight='600'")
        self.text(LEFT, 48, subtitle, f"fill='{GREY}'")
        for tick in y.ticks:
            self.line(LEFT, y.place(tick), RIGHT, y.place(tick), "stroke='#e5e7eb'")
            self.text(LEFT - 10, y.place(tick) + 4.5, short(tick), "text-anchor='end'")

    def text(self, x, y, words, style=""):
        # A white edge keeps words legible that stand on a line.
        self.out.append(f"<text x='{x:.1f}' y='{y:.1f}' paint-order='stroke' stroke='#ffffff' stroke-width='3' {style}>"
                        f"{html.escape(str(words))}</text>")

    def line(self, x1, y1, x2, y2, style):
        self.out.append(f"<line x1='{x1:.1f}' y1='{y1:.1f}' x2='{x2:.1f}' y2='{y2:.1f}' {style}/>")

    def error_bar(self, x1, y1, x2, y2, color):
        """An upright or a level line with a cap at each end."""
        style = f"stroke='{color}' stroke-width='1.3'"
        across, up = (4, 0) if x1 == x2 else (0, 4)
        self.line(x1, y1, x2, y2, style)
        for x, y in ((x1, y1), (x2, y2)):
            self.line(x - across, y - up, x + across, y + up, style)

    def legend(self, name, color):
        self.out.append(f"<rect x='{self.legend_end:.1f}' y='66' width='16' height='6' rx='2' fill='{color}'/>")
        self.text(self.legend_end + 22, 73, name)
        self.legend_end += 22 + width(name) + 24

    def finish(self, x_name, y_name):
        """The SVG."""
        self.line(LEFT, BOTTOM, RIGHT, BOTTOM, f"stroke='{GREY}'")
        self.line(LEFT, TOP, LEFT, BOTTOM, f"stroke='{GREY}'")
        self.text((LEFT + RIGHT) / 2, HEIGHT - 16, x_name, "text-anchor='middle'")
        middle = (TOP + BOTTOM) / 2
        self.text(20, middle, y_name, f"text-anchor='middle' transform='rotate(-90 20 {middle:.0f})'")
        body = "\n".join(self.out)
        return (f"<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {WIDTH} {HEIGHT}' width='{WIDTH}' height='{HEIGHT}'\n"
                "     font-family='system-ui, \"Segoe UI\", \"DejaVu Sans\", sans-serif' font-size='13' fill='#1f2937'>\n"
                f"<rect width='{WIDTH}' height='{HEIGHT}' fill='#ffffff'/>\n{body}\n</svg>\n")


def repeats(value):
    """A coordinate is a number, or a list with a number for each repeat."""
    return value if isinstance(value, list) else [value]


def chart(title, subtitle, x_name, y_name, lines, log_x=False, log_y=False):
    """lines: (name, [(x, y, label), ...]), drawn in the order of the points.

    A coordinate that is a list is drawn at its median, with an error bar from its minimum to its maximum.
    """
    points = [point for _, series in lines for point in series]
    x = Axis([v for p in points for v in repeats(p[0])], LEFT, RIGHT, log_x)
    y = Axis([v for p in points for v in repeats(p[1])], BOTTOM, TOP, log_y)
    canvas = Canvas(title, subtitle, y)
    for tick in x.ticks:
        canvas.line(x.place(tick), TOP, x.place(tick), BOTTOM, "stroke='#f3f4f6'")
        canvas.text(x.place(tick), BOTTOM + 21, short(tick), "text-anchor='middle'")
    for number, (name, series) in enumerate(lines):
        color = COLORS[number % len(COLORS)]
        places = [(x.place(statistics.median(repeats(p[0]))), y.place(statistics.median(repeats(p[1])))) for p in series]
        path = "L".join(f"{a:.1f},{b:.1f}" for a, b in places)
        if len(places) > 1:
            canvas.out.append(f"<path d='M{path}' fill='none' stroke='{color}' stroke-width='2' stroke-linejoin='round'/>")
        for (a, b), point in zip(places, series):
            xs, ys = repeats(point[0]), repeats(point[1])
            if min(xs) < max(xs):
                canvas.error_bar(x.place(min(xs)), b, x.place(max(xs)), b, color)
            if min(ys) < max(ys):
                canvas.error_bar(a, y.place(min(ys)), a, y.place(max(ys)), color)
            canvas.out.append(f"<circle cx='{a:.1f}' cy='{b:.1f}' r='3.5' fill='{color}'/>")
            if len(point) > 2 and point[2]:
                canvas.text(a, y.place(max(ys)) - (9 if len(ys) == 1 else 6), point[2], f"text-anchor='middle' font-size='11' fill='{color}'")
        canvas.legend(name, color)
    return canvas.finish(x_name, y_name)


def bars(title, subtitle, x_name, y_name, series):
    """series: (name, {group: [a value for each repeat]}). A bar is the median; its error bar spans the repeats."""
    groups = sorted({group for _, values in series for group in values})
    y = Axis([v * 1.06 for _, values in series for found in values.values() for v in found], BOTTOM, TOP)  # room for the labels
    canvas = Canvas(title, subtitle, y)
    room = (RIGHT - LEFT) / len(groups)
    step = min(64, room * 0.84 / len(series))
    for place, group in enumerate(groups):
        canvas.text(LEFT + room * (place + 0.5), BOTTOM + 21, f"{group:,}", "text-anchor='middle'")
    for number, (name, values) in enumerate(series):
        color = COLORS[number % len(COLORS)]
        for group, found in values.items():
            at = LEFT + room * (groups.index(group) + 0.5) + step * (number - (len(series) - 1) / 2)
            median = statistics.median(found)
            canvas.out.append(f"<rect x='{at - step * 0.45:.1f}' y='{y.place(median):.1f}' width='{step * 0.9:.1f}' "
                              f"height='{BOTTOM - y.place(median):.1f}' fill='{color}' fill-opacity='0.8'/>")
            if min(found) < max(found):
                canvas.error_bar(at, y.place(min(found)), at, y.place(max(found)), "#111827")
            if step >= 30:
                canvas.text(at, y.place(max(found)) - 6, short(float(f"{median:.2g}")), "text-anchor='middle' font-size='11'")
        canvas.legend(name, color)
    return canvas.finish(x_name, y_name)
