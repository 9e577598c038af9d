#!/usr/bin/env python3
"""Publishes values in order and once each, also over a fail-over: topic_publisher.py SERVERS TOPIC VALUE..."""
import argparse
import os
import sys
import uuid

from topic_wire import TOPIC_WRITE, WRITE, Cluster, command, field, parse

PUBLISH = 1  # TopicStep.Kind
OUT_OF_ORDER = 8  # TopicReply.Failure
BATCH_MESSAGES = 100
WINDOW_BATCHES = 4


def publish(topic: str, producer: str, sequence: int, values: list[bytes]) -> bytes:
    """The command for one batch. The partition refuses it before the previous one, and skips a repetition."""
    messages = b"".join(field(1, field(2, value)) for value in values)
    step = field(1, PUBLISH) + field(2, topic.encode()) + field(5, messages)
    step += field(7, producer.encode()) + field(8, sequence) + field(9, sequence - 1)
    return command(TOPIC_WRITE, topic, field(1, step))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("servers", help="client addresses, as in 127.0.0.1:11000,127.0.0.1:11001")
    parser.add_argument("topic")
    parser.add_argument("values", nargs="+", type=os.fsencode)
    arguments = parser.parse_args()
    cluster = Cluster(arguments.servers)
    # Without a key or a partition in the step, the producer's name chooses the partition: one for all batches.
    producer = uuid.uuid4().hex
    pending = [
        publish(arguments.topic, producer, sequence, arguments.values[start:start + BATCH_MESSAGES])
        for sequence, start in enumerate(range(0, len(arguments.values), BATCH_MESSAGES), 1)]
    while pending:
        for position, response in enumerate(cluster.ask(WRITE, pending[:WINDOW_BATCHES])):
            reply = parse(response[3])
            if reply.get(100) == OUT_OF_ORDER and position > 0:
                break  # it has overtaken the previous batch, and is sent again
            if reply.get(100):
                sys.exit(reply[101].decode())
            pending.pop(0)
    print(f"published {len(arguments.values)} messages to partition {parse(reply[103]).get(3, 0)}")


if __name__ == "__main__":
    main()
