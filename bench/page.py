"""A page that is written twice from the same blocks: as Markdown with charts beside it, and as one HTML file with all inside."""
import csv
import html
import os
import re
import statistics

STYLE = """
body { font: 15px/1.5 system-ui, "Segoe UI", "DejaVu Sans", sans-serif; color: #1f2937; max-width: 1000px;
       margin: 2rem auto; padding: 0 1rem; }
h1 { font-size: 1.5rem; } h2 { font-size: 1.15rem; margin: 2.2rem 0 .5rem; }
table { border-collapse: collapse; margin: .75rem 0; display: block; overflow-x: auto; }
th, td { padding: .25rem 1.1rem .25rem 0; border-bottom: 1px solid #e5e7eb; vertical-align: top; text-align: left;
         font-variant-numeric: tabular-nums; }
td.number, th.number { text-align: right; } td.number { white-space: nowrap; }
svg { max-width: 100%; height: auto; margin: .5rem 0; }
code, pre { font: 13px/1.5 ui-monospace, "DejaVu Sans Mono", monospace; background: #f3f4f6; border-radius: 4px; }
code { padding: .1rem .3rem; } pre { padding: .7rem 1rem; overflow-x: auto; }
"""
GENERATED = "*This page is generated from measurements; do not edit it.*"


class Page:
    """Collects headings, paragraphs, tables and charts. In text, words between backquotes are code."""

    def __init__(self, title):
        self.title, self.markdown, self.body, self.files = title, [f"# {title}", GENERATED], [f"<h1>{html.escape(title)}</h1>"], {}

    def heading(self, text):
        self.markdown.append(f"## {text}")
        self.body.append(f"<h2>{html.escape(text)}</h2>")

    def text(self, text):
        self.markdown.append(wrapped(text))
        self.body.append(f"<p>{inline(text)}</p>")

    def code(self, text):
        self.markdown.append("\n".join("    " + line for line in text.splitlines()))
        self.body.append(f"<pre>{html.escape(text)}</pre>")

    def table(self, head, rows, name=None, linked=False):
        """Columns whose heading ends with a colon have numbers. name: also a CSV file of that name. linked: the Markdown only links to it."""
        heads = [h.rstrip(":") for h in head]
        numbers = [h.endswith(":") for h in head]
        rows = [[str(cell) for cell in row] for row in rows]
        rule = "|".join("--:" if n else "---" for n in numbers)
        self.markdown.append(f"Figures: [{name}.csv]({name}.csv)" if linked else "\n".join(
            ["| " + " | ".join(heads) + " |", f"|{rule}|"]
            + ["| " + " | ".join(cell.replace("|", "\\|") for cell in row) + " |" for row in rows]))
        classes = [' class="number"' if n else "" for n in numbers]
        self.body.append(
            "<table><tr>" + "".join(f"<th{c}>{html.escape(h)}</th>" for c, h in zip(classes, heads)) + "</tr>"
            + "".join("<tr>" + "".join(f"<td{c}>{inline(cell)}</td>" for c, cell in zip(classes, row)) + "</tr>" for row in rows)
            + "</table>")
        if name:
            self.files[name + ".csv"] = (heads, rows)

    def chart(self, name, description, svg):
        self.files[name + ".svg"] = svg
        self.markdown.append(f"![{description}]({name}.svg)")
        self.body.append(svg)

    def tables(self, heading=None):
        """The tables as Markdown, for who reads along; heading: only those behind that heading."""
        chosen, current = [], ""
        for block in self.markdown:
            if block.startswith("## "):
                current = block[3:]
            elif block.startswith("| ") and heading in (None, current):
                chosen.append(block)
        return "\n\n".join(chosen)

    def write(self, folder):
        """README.md, index.html, and the files of charts and tables."""
        os.makedirs(folder, exist_ok=True)
        for name, content in self.files.items():
            with open(os.path.join(folder, name), "w", newline="") as f:
                if name.endswith(".csv"):
                    csv.writer(f, lineterminator="\n").writerows([content[0], *content[1]])
                else:
                    f.write(content)
        with open(os.path.join(folder, "README.md"), "w") as f:
            f.write("\n\n".join(self.markdown) + "\n")
        with open(os.path.join(folder, "index.html"), "w") as f:
            f.write(f'<!doctype html>\n<html lang="en">\n<head>\n<meta charset="utf-8">\n<title>{html.escape(self.title)}</title>\n'
                    f"<style>{STYLE}</style>\n</head>\n<body>\n" + "\n".join(self.body) + "\n</body>\n</html>\n")


def inline(text):
    """HTML of a text with code between backquotes, and Markdown links to other sites."""
    code = re.sub(r"`([^`]+)`", r"<code>\1</code>", html.escape(text, quote=False))
    return re.sub(r'\[([^\]]+)\]\((https://[^)"]+)\)', r'<a href="\2">\1</a>', code)


def wrapped(text, columns=140):
    lines, line = [], ""
    for word in text.split():
        if line and len(line) + 1 + len(word) > columns:
            lines.append(line)
            line = word
        else:
            line = f"{line} {word}".strip()
    return "\n".join([*lines, line])


def print_versions(rows, names):
    """Prints a Markdown table. rows: (what, digits, values by version). With two versions, also the ratio within each repeat."""
    names = list(names)
    head = [*names, "ratio"] if len(names) == 2 else names
    print("| | " + " | ".join(head) + " |\n|---|" + "--:|" * len(head))
    for what, digits, values in rows:
        cells = [spread(values[name], digits) for name in names]
        if len(names) == 2:
            cells.append(spread([new / old for new, old in zip(*(values[name] for name in names)) if old], 2))
        print(f"| {what} | " + " | ".join(cells) + " |")


def spread(values, digits=0, scale=1):
    """Median [min–max]; only the median where there is one value, or all are alike."""
    values = [v * scale for v in values]
    if not values:
        return "—"
    low, middle, high = (f"{v:,.{digits}f}" for v in (min(values), statistics.median(values), max(values)))
    return middle if low == high else f"{middle} [{low}–{high}]"
