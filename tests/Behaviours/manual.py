"""Keeps the manual in step with the table."""

import re
from collections.abc import Iterator

import exceptions
from clusters import ROOT
from columns import COLUMNS
from table import ROWS

PAGE = ROOT / "docs/interfaces.md"

HEAD = "# What each interface offers\n\n[Index of the manual](README.md)\n\n"

# A longer page lists its contents, which PageNavigation.cs requires of the whole manual.
SHORT_PAGE_WORDS_MAX = 1500

INTRODUCTION = """\
A number in place of "yes" refers to the [notes](#notes), which say why the call is missing or what to use instead.
One [table of behaviours](testing.md#the-table-of-behaviours) tests the [guarantees](guarantees.md) in every interface
that has a call. This page is generated from it.
"""


def page_text() -> str:
    reasons: list[str] = []

    def entry(feature: str, column: str) -> str:
        reason = exceptions.reason_against(feature, column)
        if not reason:
            return "yes"
        if reason not in reasons:
            reasons.append(reason)
        return f"({reasons.index(reason) + 1})"

    lines = [INTRODUCTION, f"| | {' | '.join(column.title for column in COLUMNS.values())} |"]
    lines.append("|---" * (len(COLUMNS) + 1) + "|")
    for title, features in exceptions.SECTIONS.items():
        lines.append(f"| **{title}** {'| ' * len(COLUMNS)}|")
        for feature, description in features.items():
            lines.append(f"| {description} | {' | '.join(entry(feature, column) for column in COLUMNS)} |")
    lines += ["", "## Notes", "", *(f"{number}. {reason}" for number, reason in enumerate(reasons, 1))]
    if exceptions.FAULTS:
        lines += ["", "## Known faults", ""]
        for fault in exceptions.FAULTS:
            lines.append(f"- {', '.join(COLUMNS[column].title for column in fault.columns)}: {fault.description}")
    body = "\n".join(lines) + "\n"
    if len(body.split()) <= SHORT_PAGE_WORDS_MAX:
        return HEAD + body
    headings = re.findall(r"(?m)^## (.+)$", body)
    return HEAD + "".join(f"- [{one}](#{one.lower().replace(' ', '-')})\n" for one in headings) + "\n" + body


def problems() -> Iterator[str]:
    if not PAGE.exists() or PAGE.read_text(encoding="utf-8") != page_text():
        yield "docs/interfaces.md is out of date: run tests/Behaviours/run --write-manual"
    described = {feature for features in exceptions.SECTIONS.values() for feature in features}
    for feature in {feature for lack in exceptions.LACKS for feature in lack.features} - described:
        yield f"exceptions.py has no description of {feature}"
    for fault in exceptions.FAULTS:
        if fault.row not in ROWS:
            yield f"exceptions.py names the row {fault.row}, which does not exist"
    for page in sorted((ROOT / "docs").glob("*.md")):
        for name, module in re.findall(r"\[(\w+)\]\(\.\./tests/Behaviours/rows/(\w+)\.py\)", page.read_text("utf-8")):
            if name not in ROWS or ROWS[name].check.__module__ != f"rows.{module}":
                yield f"docs/{page.name} names the row {name}, which is not in rows/{module}.py"
