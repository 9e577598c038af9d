"""The clients for JavaScript and Python, without their start, beside their language's plain HTTP and their own best path."""
import sys
from pathlib import Path

from lib import replicas

from parts.survey.meter import Survey, has
from parts.survey.samples import entry

PROGRAMS = Path(replicas.ROOT, "bench", "loads")
AIOHTTP_PYTHON = Path(replicas.ROOT, "artifacts", "aiohttp", "bin", "python3")
CROWD = "publish, 64 callers"
# The name of a load, its items in tenths of the group's size, and its reference.
LOADS = [
    ("plain get", 5, ""), ("get", 5, "plain get"), ("set", 5, "plain get"),
    (CROWD, 50, ""), ("set, 64 callers", 50, CROWD), ("get, 64 callers", 50, CROWD),
    ("read", 300, ""), ("list", 300, "read"), ("subscribe", 300, "read"), ("work", 20, CROWD),
]


def languages(survey: Survey) -> dict[str, str]:
    """The command of each that is installed. It uses the clients beside the measured programs, if there are any."""
    folder = Path(survey.programs).parent / "clients"
    if not folder.exists():
        folder = Path(replicas.ROOT, "clients")
    survey.variables |= {"PYTHONPATH": f"{folder}/python", "PYTHONPYCACHEPREFIX": f"{survey.folder}/compiled"}
    found = {"Python": f"{sys.executable} {PROGRAMS}/survey_blocking.py"}
    if has("node"):
        found["JavaScript"] = f"node {PROGRAMS}/survey_load.mjs {folder}/javascript/src/index.js"
    if AIOHTTP_PYTHON.exists():
        found["asyncio"] = f"{AIOHTTP_PYTHON} {PROGRAMS}/survey_asyncio.py"
    return found


def measure(survey: Survey, language: str, load: str, count: int, topic: str, reference: str = "", title: str = "") -> None:
    name = f"{language} {title or load}"
    url = f"http://127.0.0.1:{survey.cluster.door('-http')}"
    survey.run(name, count, f"{languages(survey)[language]} {url} '{load}' {count} {topic}", reference and f"{language} {reference}")
    survey.rows[name].client = float((survey.folder / "out").read_text())


def clients(survey: Survey, size: int) -> None:
    survey.write("dump", map(entry, range(30 * size)))
    survey.start()
    survey.shell("Client import <dump && Client publish a -json <dump")
    for language in languages(survey):
        measure(survey, language, "set, 64 callers", 5 * size, "a")  # so that the gets find their keys
        for load, tenths, reference in LOADS:
            measure(survey, language, load, tenths * size // 10, "a", reference)
