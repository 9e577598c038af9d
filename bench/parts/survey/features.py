"""Questions about the past, and jobs in order for each key, beside the same work without them."""
import json
import time

from parts.survey import libraries
from parts.survey.meter import Survey
from parts.survey.ports import Web, web_of
from parts.survey.samples import entry, key, keyed, value

QUESTIONS = 300
ROUNDS = 3


def past(survey: Survey, changes: int) -> None:
    """Each key is set three times, and the questions concern the moment after the second."""
    def ask(name: str, web: Web, path: str, reference: str = "") -> None:
        with survey.measured(name, QUESTIONS, reference):
            for i in range(QUESTIONS):
                web.call("GET", path.format(key(i * keys // QUESTIONS)))

    keys = changes // ROUNDS
    cluster = survey.start()
    survey.add_logger()
    survey.write("dump", map(entry, range(keys)))
    survey.shell("Client import <dump && Client import <dump")
    moment = cluster.status()["commit"]
    survey.shell("Client import <dump && Client wait -lag 0")
    survey.run("export", keys, "Client export user/", lines=keys)
    survey.run("export -at", keys, f"Client export user/ -at {moment}", "export", lines=keys)
    survey.run("watch -from -o json", changes, f"Client watch user/ -from 1 -count {changes} -o json", lines=changes)
    for form in "json", "csv", "table":
        survey.run(f"watch -to -o {form}", changes, f"Client watch user/ -from 1 -to 0s -o {form}", "watch -from -o json", lines=changes)
    web = web_of(survey)
    ask("HTTP get", web, "/key/{}")
    ask("HTTP get at a moment", web, f"/key/{{}}?at={moment}", "HTTP get")
    ask("HTTP history of a key", web, "/history?key={}", "HTTP get")
    survey.write("keyed", map(keyed, range(changes)))
    survey.shell(r"Client topic create a -partitions 16 && Client publish a -key-separator '\t' <keyed")
    time.sleep(0.1)
    survey.run("subscribe", changes, "Client subscribe a -stop-at-end -o json", lines=changes)
    survey.run("subscribe -to", changes, "Client subscribe a -from start -to 0s -o json", "subscribe", lines=changes)
    survey.run("subscribe -to -o csv", changes, "Client subscribe a -from start -to 0s -o csv", "subscribe", lines=changes)


def order(survey: Survey, jobs: int) -> None:
    """16 handlers, for jobs that each have a key of their own, and for jobs that share 50 keys."""
    survey.start()
    for topic, keys in {"all keys": jobs, "50 keys": 50}.items():
        name = topic.split()[0]
        survey.write("dump", (json.dumps({"key": key(i % keys), "value": value(i)}) for i in range(jobs)))
        survey.shell(f"Client publish {name} -json <dump")
        for language in libraries.languages(survey):
            libraries.measure(survey, language, "work", jobs, name, title=f"work, {topic}")
            libraries.measure(survey, language, "work by key", jobs, name, f"work, {topic}", f"work by key, {topic}")
