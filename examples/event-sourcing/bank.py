#!/usr/bin/env python3
"""Bank accounts that are stored as their events. docs/event-sourcing.md explains it. Needs the package chorus_client."""
import argparse
import contextlib
import os
import sys
from dataclasses import dataclass

from chorus_client import Chorus, ChorusError, Transaction

# With one tag in braces, a sharded store keeps all of these in one group, as a transaction requires.
EVENTS = "{bank}/events"
VERSIONS = "{bank}/version/"
BALANCES = "{bank}/view/balance/"
CURSOR = "{bank}/view/cursor"

chorus = Chorus(os.environ.get("CHORUS_URL", "http://localhost:18000,http://localhost:18001,http://localhost:18002"))


class BankError(Exception):
    """A booking is not allowed, or an account cannot be loaded."""


@dataclass
class Account:
    version: int
    balance: int


def expect(steps: Transaction, key: str, value: str | None) -> None:
    if value is None:
        steps.if_absent(key)
    else:
        steps.if_value(key, value)


def append(name: str, version: int, amount: int) -> None:
    with chorus.transaction() as steps:
        expect(steps, VERSIONS + name, str(version) if version else None)
        steps.set(VERSIONS + name, version + 1)
        steps.publish(EVENTS, {"version": version + 1, "amount": amount}, key=name)


def load(name: str) -> Account:
    entry = chorus.get(VERSIONS + name)
    version = entry.json() if entry else 0
    events = [message.json() for message in chorus.read(EVENTS, keys=name)]
    events = sorted(events, key=lambda event: event["version"])[:version]
    if [event["version"] for event in events] != list(range(1, version + 1)):
        raise BankError(f"some events of {name} are missing; check the retention of {EVENTS}")
    return Account(version, sum(event["amount"] for event in events))


def book(name: str, amount: int) -> None:
    while True:
        account = load(name)
        if account.balance + amount < 0:
            raise BankError(f"{name} has only {account.balance}")
        try:
            append(name, account.version, amount)
            return
        except ChorusError as error:
            if error.code != "condition_failed":
                raise


def project() -> None:
    entry = chorus.get(CURSOR)
    cursor = entry.value if entry else None
    for message in chorus.subscribe(EVENTS, from_=cursor or "0"):
        key = f"{BALANCES}{message.key}"
        balance = chorus.get(key)
        with chorus.transaction() as steps:
            expect(steps, CURSOR, cursor)
            steps.set(CURSOR, message.cursor)
            steps.set(key, (balance.json() if balance else 0) + message.json()["amount"])
        cursor = message.cursor


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    booking = commands.add_parser("book", help="deposit an amount, or withdraw a negative one")
    booking.add_argument("name")
    booking.add_argument("amount", type=int)
    commands.add_parser("show", help="load an account from its events").add_argument("name")
    commands.add_parser("project", help="keep the balances of all accounts in keys, until Ctrl-C")
    options = parser.parse_args()
    chorus.create_topic(EVENTS, age="none", limit_bytes=0)
    if options.command == "book":
        book(options.name, options.amount)
    elif options.command == "show":
        print(load(options.name))
    else:
        with contextlib.suppress(KeyboardInterrupt):
            project()


if __name__ == "__main__":
    try:
        main()
    except (BankError, ChorusError) as failure:
        sys.exit(f"error: {failure}")
