"""Asks a node for its status, or writes a key, over plain TCP: ZeroMQ's protocol ZMTP 3 and Protocol Buffers, without any library.

A status that is asked for each second must not cost the start of a process. docs/wire-protocol.md describes both formats.
"""
import socket
import struct

GREETING = b"\xff" + bytes(8) + b"\x7f\x03\x00" + b"NULL".ljust(20, b"\0") + bytes(32)
READY = b"\x05READY\x0bSocket-Type\x00\x00\x00\x06DEALER"
MORE, LONG, COMMAND = 1, 2, 4
STATUS_REQUEST = bytes([0x0A, 4, 8, 1, 0x22, 0])  # Requests { requests { id = 1, status {} } }
# Requests { requests { id = 1, write = KvCommand { operation = SET, key = "probe", value = "x" } } }
WRITE_REQUEST = b"\x0a\x10\x08\x01\x12\x0c\x08\x01\x12\x05probe\x1a\x01x"
DESCRIBE = bytes([1, 4]).ljust(88, b"\0")  # of the transfer protocol: version 1, type Describe
KINDS = {1: "voter", 2: "learner", 3: "observer"}


class Connection:
    """A DEALER with one request outstanding."""

    def __init__(self, address, timeout=2.0):
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host or "127.0.0.1", int(port)), timeout)
        self.reader = self.socket.makefile("rb")
        try:
            self.socket.sendall(GREETING)
            self.exactly(64)
            self.socket.sendall(bytes([COMMAND, len(READY)]) + READY)
            self.frame()
        except BaseException:
            self.close()
            raise

    def ask(self, message):
        """Sends one frame and returns the next one."""
        if len(message) > 255:
            raise ValueError("only short requests are sent")
        self.socket.sendall(bytes([0, len(message)]) + message)
        while True:
            flags, body = self.frame()
            if not flags & COMMAND:
                return body

    def frame(self):
        flags = self.exactly(1)[0]
        length = struct.unpack(">Q", self.exactly(8))[0] if flags & LONG else self.exactly(1)[0]
        return flags, self.exactly(length)

    def exactly(self, count):
        data = self.reader.read(count)
        if data is None or len(data) < count:
            raise ConnectionError("the connection was closed")
        return data

    def close(self):
        self.reader.close()
        self.socket.close()


def fields(data):
    """The fields of a Protocol Buffers message: lists of numbers and bytes by field number."""
    found, at = {}, 0

    def varint():
        nonlocal at
        value = shift = 0
        while True:
            byte = data[at]
            at += 1
            value |= (byte & 127) << shift
            if byte < 128:
                return value
            shift += 7

    while at < len(data):
        tag = varint()
        wire = tag & 7
        if wire == 0:
            value = varint()
        else:
            length = varint() if wire == 2 else 8 if wire == 1 else 4
            value = data[at:at + length]
            at += length
        found.setdefault(tag >> 3, []).append(value)
    return found


def text(message, number):
    return message.get(number, [b""])[0].decode()


def number(message, field):
    return message.get(field, [0])[0]


def status(connection):
    """Role, indexes and members of a node."""
    response = fields(fields(connection.ask(STATUS_REQUEST))[1][0])
    node = fields(response[3][0])
    members = []
    for member in node.get(13, []):
        about = fields(member)
        who = fields(about[1][0])
        members.append({"id": text(who, 1), "kind": KINDS.get(number(who, 3), ""), "match": number(about, 2),
                        "lag": number(about, 3), "active": bool(number(about, 4)),
                        "lag_bytes": number(about, 5), "lag_ms": number(about, 6)})
    return {"id": text(node, 1), "role": text(node, 4), "commit": number(node, 7), "applied": number(node, 8),
            "last": number(node, 9), "term": number(node, 5), "members": members}


def write(connection):
    """Sets the key "probe". Returns the index of the write, or 0 if it was refused."""
    response = fields(fields(connection.ask(WRITE_REQUEST))[1][0])
    return 0 if number(response, 2) else number(response, 7)


def durable_index(connection):
    """The last index on the disk of a replica or a Logger. The connection goes to its transfer port."""
    connection.ask(DESCRIBE)
    return number(fields(connection.frame()[1]), 5)


def status_of(address, timeout=2.0):
    """The status of a node that is asked once; None when it does not answer."""
    try:
        connection = Connection(address, timeout)
    except OSError:
        return None
    try:
        return status(connection)
    except (OSError, KeyError, IndexError):
        return None
    finally:
        connection.close()
