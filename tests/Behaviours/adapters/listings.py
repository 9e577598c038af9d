"""Turns the JSON about a queue, which is the same over HTTP and in the shell, into the fields of operations.py."""

from typing import Any


def queue_of(consumer: dict[str, Any]) -> dict[str, Any]:
    keys = consumer["order_by_key"]
    lists = {name: {one["key"]: one["jobs"] for one in keys[name]} for name in ("longest", "paused")}
    return {"dead": consumer["jobs"]["dead"], **lists}


def job_of(job: dict[str, Any]) -> dict[str, Any]:
    return {name: job[name] for name in ("state", "offset", "attempt", "error")}
