"""Runs the programs of the guides, beside which tests/Docs/test-frameworks has put this file."""

import http.client
import logging
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time
from contextlib import ExitStack
from pathlib import Path

import psycopg
import pytest
from sqlalchemy import create_engine, text
from sqlalchemy.orm import scoped_session, sessionmaker

from chorus_client import Chorus, RejectJob

# Runs a program, and kills it just after its Nth statement, commit or request.
CRASHING = """
import itertools, os, runpy, sys, psycopg
from chorus_client._connections import Exchange
steps = itertools.count(1)
def crashing(call):
    def run(*arguments, **options):
        result = call(*arguments, **options)
        if next(steps) == int(sys.argv[2]):
            os.kill(os.getpid(), 9)
        return result
    return run
for owner, name in (psycopg.Connection, "execute"), (psycopg.Transaction, "__exit__"), (Exchange, "close"):
    setattr(owner, name, crashing(getattr(owner, name)))
runpy.run_path(sys.argv[1])
"""


def until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.1)


def succeeds(*command):
    return subprocess.run(command, check=False, timeout=180).returncode == 0


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@pytest.fixture
def start():
    with ExitStack() as stack:

        def start_one(*command, **options):
            process = stack.enter_context(subprocess.Popen(command, **options))
            stack.callback(process.kill)
            return process

        yield start_one


@pytest.fixture
def chorus(chorus_url, monkeypatch):
    monkeypatch.setenv("CHORUS_URL", chorus_url)
    client = Chorus(chorus_url, timeout=120)
    client.get("ready")
    return client


@pytest.fixture
def database(monkeypatch):
    # PostgreSQL refuses to run as root, and another user may not be able to enter the checkout. So it is Debian's.
    programs = max(Path("/usr/lib/postgresql").glob("*/bin/initdb")).parent
    user = "nobody" if os.geteuid() == 0 else None
    with tempfile.TemporaryDirectory() as folder:
        if user:
            shutil.chown(folder, user)
        for name, value in {"PGHOST": folder, "PGDATA": folder, "PGUSER": "shop", "PGDATABASE": "postgres"}.items():
            monkeypatch.setenv(name, value)
        subprocess.run([programs / "initdb", "-NU", "shop", "-E", "SQL_ASCII"], check=True, user=user, cwd=folder)
        with subprocess.Popen([programs / "postgres", "-F", "-h", "", "-k", folder], user=user, cwd=folder) as server:
            try:
                until(lambda: succeeds(programs / "pg_isready"))
                with psycopg.connect(autocommit=True, client_encoding="utf8") as connection:
                    yield connection
            finally:
                server.send_signal(signal.SIGQUIT)


def test_visitors_who_leave_fastapi_leave_nothing_behind(chorus, start):
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    command = ["uvicorn", "service:app", "--timeout-graceful-shutdown", "5", "--port", str(port)]
    service = start(*command, stderr=subprocess.PIPE, text=True)
    until(lambda: is_listening(port))
    order, follow = Path("requests.sh").read_text().replace("8000", str(port)).strip().splitlines()
    assert succeeds("sh", "-c", order)
    assert b'data: {"id":7,"due":19}\n' in start(*follow.split(), stdout=subprocess.PIPE).stdout

    def open_files():
        return len(os.listdir(f"/proc/{service.pid}/fd"))

    before = open_files()
    # More than FastAPI has threads, and than aiohttp has connections by default.
    visitors = [http.client.HTTPConnection("127.0.0.1", port, timeout=60) for _ in range(120)]
    for visitor in visitors:
        visitor.request("GET", "/bills")
        assert visitor.getresponse().readline().startswith(b"id: ")
    assert open_files() > before + 200
    for visitor in visitors:
        visitor.close()
    until(lambda: open_files() <= before + 2)
    service.terminate()
    assert "Application shutdown complete" in service.communicate(timeout=60)[1]


@pytest.mark.parametrize("returns_connections", [True, False])
def test_a_django_worker_needs_no_more_connections_than_its_concurrency(chorus, database, start, returns_connections):
    Path("settings.py").write_text(
        'INSTALLED_APPS = ["shop"]\n'
        'DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres",'
        ' "OPTIONS": {"pool": True}}}'
    )
    Path("shop/models.py").write_text("from django.db.models import *\nclass Bill(Model): due = IntegerField()")
    guide = Path("shop/management/commands/bill.py")
    guide.with_stem("careless").write_text(guide.read_text().replace("close_old_connections()", "pass"))
    database.execute("CREATE TABLE shop_bill (id bigint PRIMARY KEY, due integer)")
    # Each of these fails after it has taken a connection, and loses its thread.
    for number in range(200, 220):
        chorus.publish("shop/orders", {"id": number, "total": 1 << 40})
    for number in range(200):
        chorus.publish("shop/orders", {"id": number, "total": 1})
    command = ["python", "-m", "django", "bill" if returns_connections else "careless", "--settings", "settings"]
    with open("worker.log", "w") as log:
        worker = start(*command, stderr=log)
    until(lambda: database.execute("SELECT sum(due) FROM shop_bill").fetchone() == (200,))
    worker.terminate()
    assert worker.wait(60) == 0
    failed = re.findall(r"job (\d+) of .* has failed", Path("worker.log").read_text())
    assert set(map(int, failed)) == set(range(20))


def test_a_failed_job_leaves_nothing_in_the_scoped_session_of_sqlalchemy(chorus, database, monkeypatch):
    # pytest would keep each record with its traceback.
    monkeypatch.setattr(logging.getLogger("chorus_client"), "propagate", False)
    session = scoped_session(sessionmaker(create_engine("postgresql+psycopg://", client_encoding="utf8")))
    database.execute("CREATE TABLE bills (id integer PRIMARY KEY)")
    stop, billed = threading.Event(), []

    def bill(job, effects):
        session.execute(text("INSERT INTO bills VALUES (:id)"), {"id": job.json()})
        if job.json() % 2:
            raise RejectJob
        if job.attempt == 1:
            raise OSError
        session.commit()
        billed.append(job.attempt)
        if len(billed) == 20:
            stop.set()

    # More jobs fail than the pool has connections.
    for number in range(40):
        chorus.publish("orders", number)
    threading.Thread(target=chorus.work, args=["orders", "ledger", bill], kwargs={"stop": stop}, daemon=True).start()
    until(stop.is_set)
    assert billed == 20 * [2]
    assert [number for [number] in database.execute("SELECT id FROM bills ORDER BY id")] == list(range(0, 40, 2))


def test_the_outbox_and_the_projection_are_exact_over_crashes(chorus, database, start):
    insert = """INSERT INTO outbox (value) SELECT json_build_object('id', n, 'customer', 'bob', 'total', n)
                FROM generate_series(%s::int, %s::int) n"""
    for name in ("schema.sql", "order.sql"):
        database.execute(Path(name).read_text())
    with psycopg.connect() as late:
        late.execute(insert, [8, 8])
        database.execute(insert, [9, 2000])
        # The last batch is as large as the table allows.
        database.execute("UPDATE outbox SET value = rpad(value, 8000) WHERE id > 1790")
        for program in ("relay.py", "project.py"):
            for steps in range(1, 11):
                assert start("python", "-c", CRASHING, program, str(steps)).wait(120) == -signal.SIGKILL
    for program in 2 * ("relay.py", "project.py"):
        start("python", program)
    until(lambda: database.execute("SELECT count(*) FROM outbox").fetchone() == (0,))
    end = chorus.publish("sales", {"id": 2001, "customer": "end", "total": 0})
    until(lambda: database.execute("SELECT 1 FROM revenue WHERE customer = 'end'").fetchone())
    sales = chorus.subscribe("sales", from_="start")
    assert sorted(next(sales).json()["id"] for _ in range(end.offset)) == list(range(7, 2001))
    revenue = dict(database.execute("SELECT * FROM revenue").fetchall())
    assert revenue == {"ann": 19, "bob": sum(range(8, 2001)), "end": 0}


def test_jest_runs_a_handler_and_a_worker(chorus):
    Path("worker.test.js").write_text("""
        const { Chorus } = require("chorus-client");
        test("a job arrives", async () => {
          const chorus = new Chorus(process.env.CHORUS_URL), stop = new AbortController();
          await chorus.publish("jobs", Buffer.from("a"), { headers: new Headers({ via: "web" }) });
          await chorus.work("jobs", "c", (job, effects) => {
            effects.publish("done", job.value + job.headers.via);
            stop.abort();
          }, { signal: stop.signal });
          for await (const { value } of chorus.subscribe("done", { from: new Date(0) })) {
            return expect(value).toBe("aweb");
          }
        }, 60_000);""")
    said = subprocess.run(["jest", "-i", r"\.test\.js$"], capture_output=True, text=True, check=False).stderr
    assert re.search(r"Tests: +2 passed, 2 total", said), said


def test_the_fixture_for_node_starts_a_server():
    assert succeeds("node", "--test", "server.test.mjs")


def test_typescript_finds_the_types_in_both_kinds_of_module():
    for name in ("typed.cts", "typed.mts"):
        Path(name).write_text("""
            import { Chorus, makeJob } from "chorus-client";
            const { id, items: [first] } = makeJob(1).json();
            const untyped: string = id.anything + first.anything;
            // @ts-expect-error
            makeJob(1).json<{ id: number }>().total;
            const released: Promise<void> = new Chorus("/").set("a", 1);
            const ignored: Promise<void> = new Chorus("/").transaction(() => {});
            const repeat: Promise<boolean> = new Chorus("/").transaction(() => {}).then((result) => result.duplicate);
            new Chorus("/").subscribe("t", { from: new Date() });""")
    assert succeeds("tsc", "--strict", "--noEmit", "--module", "node16", "typed.cts", "typed.mts")
