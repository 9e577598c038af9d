"""A page of figures: Markdown with its charts and tables beside it, from which one HTML file with all inside is made."""
import csv
import html
import os
import re
import textwrap
from pathlib import Path

from lib.runner import parse_table, table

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
INDEX_LINK = "[Index of the manual](../README.md)"


class Page:
    """Collects headings, paragraphs, tables and charts. In text, words between backquotes are code."""

    def __init__(self, title):
        self.markdown, self.files = [f"# {title}", INDEX_LINK, GENERATED], {}

    def heading(self, text):
        self.markdown.append(f"## {text}")

    def text(self, text):
        self.markdown.append(wrapped(text))

    def code(self, text):
        self.markdown.append("\n".join("    " + line for line in text.splitlines()))

    def table(self, head, rows, name=None, linked=False):
        """name: also a CSV file of that name. linked: the Markdown only links to it."""
        self.markdown.append(f"Figures: [{name}.csv]({name}.csv)" if linked else table(head, rows))
        if name:
            self.files[name + ".csv"] = ([h.rstrip(":") for h in head], rows)

    def chart(self, name, description, svg):
        self.files[name + ".svg"] = svg
        self.markdown.append(f"![{description}]({name}.svg)")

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
        write_html(folder)


def write_html(folder):
    """Makes index.html from the README.md of a page and the files that it names. Returns its path."""
    def read(name):
        return Path(folder, name).read_text(encoding="utf-8")

    def element(block):
        if found := re.fullmatch(r"(#+) (.*)", block):
            return f"<h{len(found[1])}>{inline(found[2])}</h{len(found[1])}>"
        if found := re.fullmatch(r"!\[.*\]\((.*)\)", block):
            return read(found[1])
        if found := re.fullmatch(r"Figures: \[.*\]\((.*)\)", block):
            return html_table(list(csv.reader(read(found[1]).splitlines())))
        if block.startswith("| "):
            return html_table(parse_table(block))
        if block.startswith("    "):
            return f"<pre>{html.escape(textwrap.dedent(block))}</pre>"
        return f"<p>{inline(block)}</p>"

    blocks = [block for block in read("README.md").strip().split("\n\n") if block not in (INDEX_LINK, GENERATED)]
    path = Path(folder, "index.html")
    path.write_text(f'<!doctype html>\n<html lang="en">\n<head>\n<meta charset="utf-8">\n<title>{html.escape(blocks[0][2:])}</title>\n'
                    f"<style>{STYLE}</style>\n</head>\n<body>\n" + "\n".join(map(element, blocks)) + "\n</body>\n</html>\n", encoding="utf-8")
    return path


def html_table(rows):
    classes = [' class="number"' if all(re.fullmatch(r"[\d,.\[\]–—/ ]*", cell) for cell in cells) else "" for _, *cells in zip(*rows)]
    return "<table>" + "".join(
        "<tr>" + "".join(f"<{tag}{c}>{inline(cell)}</{tag}>" for c, cell in zip(classes, row)) + "</tr>"
        for tag, row in zip(["th"] + ["td"] * len(rows), rows)) + "</table>"


def inline(text):
    """HTML of a text with code between backquotes, and Markdown links to other sites."""
    code = re.sub(r"`([^`]+)`", r"<code>\1</code>", html.escape(text, quote=False))
    return re.sub(r'\[([^\]]+)\]\((https://[^)"]+)\)', r'<a href="\2">\1</a>', code)


def wrapped(text, columns=140):
    return textwrap.fill(" ".join(text.split()), columns, break_long_words=False, break_on_hyphens=False)
