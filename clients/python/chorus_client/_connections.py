"""Blocking HTTP on the standard library, with time limits for a whole exchange."""

import io
import os
import socket
import ssl
from collections import deque
from contextlib import suppress
from http.client import HTTPConnection, HTTPResponse, HTTPSConnection, IncompleteRead
from typing import Any, cast
from urllib.parse import urlsplit

from ._clock import Deadline, now_with_sleep
from ._runtime import NotConnected, Request, Stopped, discard_unsent

# Servers and proxies close idle connections, and a request on one of those would look like a lost write.
IDLE_SECONDS_MAX = 20

# A thread cannot wait for a socket and an Event together, so it looks at the Event this often.
POLL_SECONDS = 0.5

CONNECT_SECONDS_MAX = 10
PIECE_BYTES = 64 << 10

NOTHING_ARRIVED = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


class Connections:
    """The connections to one server that are not in use. Thread-safe."""

    def __init__(self, url: str, tls: ssl.SSLContext | None) -> None:
        parts = urlsplit(url)
        self.root = parts.path
        self._address = parts.netloc
        self._tls = tls if parts.scheme == "https" else None
        self._idle: deque[tuple[HTTPConnection, int, float]] = deque()
        # Counts the calls of close().
        self.generation = 0

    def take(self, timeout: float) -> HTTPConnection:
        with suppress(IndexError):
            while True:
                connection, process, kept_at = self._idle.popleft()
                is_fresh = now_with_sleep() - kept_at < IDLE_SECONDS_MAX
                # After a fork, two processes would read each other's responses.
                if connection.sock and process == os.getpid() and is_fresh and not was_closed(connection.sock):
                    return connection
                connection.close()
        if self._tls:
            return HTTPSConnection(self._address, timeout=timeout, context=self._tls)
        return HTTPConnection(self._address, timeout=timeout)

    def keep(self, connection: HTTPConnection, generation: int) -> None:
        """`generation` is that from before the connection was taken."""
        self._idle.append((connection, os.getpid(), now_with_sleep()))
        if generation != self.generation:
            self.close_idle()

    def close(self) -> None:
        """Those that are in use are closed when they come back."""
        self.generation += 1
        self.close_idle()

    def close_idle(self) -> None:
        with suppress(IndexError):
            while True:
                self._idle.pop()[0].close()


class Exchange:
    """Sends a request, and is its Response."""

    def __init__(self, connections: Connections, request: Request, deadline: Deadline) -> None:
        self._connections = connections
        self._request = request
        self._deadline = deadline
        self._generation = connections.generation
        self._is_complete = False
        self._is_cut_short = False
        # To a socket, a timeout of zero means something else.
        self._connection = connections.take(min(max(0.001, deadline.left()), CONNECT_SECONDS_MAX))
        try:
            self._response = self._send()
        except BaseException:
            if request.body and self._connection.sock:
                discard_unsent(self._connection.sock)
            self._connection.close()
            raise
        self.status = self._response.status

    def header(self, name: str) -> str | None:
        return self._response.getheader(name)

    async def read(self) -> bytes:
        if self._request.is_stream:
            self._reader.deadline = Deadline(self._deadline.seconds)
        piece = self._response.read1(PIECE_BYTES)
        if not piece and self._response.length:
            raise IncompleteRead(piece, self._response.length)
        self._is_complete = not piece
        return piece

    def close(self) -> None:
        self._response.close()
        if self._is_complete and not self._is_cut_short:
            self._connections.keep(self._connection, self._generation)
        else:
            self._connection.close()

    def _send(self) -> HTTPResponse:
        connection, request = self._connection, self._request
        try:
            if not connection.sock:
                connection.connect()
            limit_wait(connection.sock, self._deadline.left())
        except ssl.SSLCertVerificationError:
            raise
        except OSError as error:
            raise NotConnected(error) from error
        headers = dict(request.headers)
        if request.body:
            headers["Content-Length"] = str(len(request.body))
        connection.request(request.method, self._connections.root + request.path, None, headers)
        early = self._send_body(memoryview(request.body or b""))
        reader = self._reader = LimitedReader(connection.sock, self._deadline, request, early)
        connection.response_class = cast(Any, lambda *_, method: HTTPResponse(cast(Any, reader), method=method))
        return connection.getresponse()

    def _send_body(self, rest: memoryview) -> bytes:
        """Stops if the server responds early, as it does with a refusal, and returns the beginning of that response.

        It does not use sendall, which cannot go on after a timeout.
        """
        sock = self._connection.sock
        early = b""
        while rest and not early:
            limit_wait(sock, min(self._deadline.wait_seconds(), POLL_SECONDS))
            try:
                with suppress(TimeoutError):
                    rest = rest[sock.send(rest[:PIECE_BYTES]) :]
            except OSError:
                # The server may have closed the connection after its response.
                if not (early := read_arrived(sock)):
                    raise
            if rest and not early:
                early = read_arrived(sock)
        if early:
            self._is_cut_short = True
            discard_unsent(sock)
        return early


class LimitedReader(io.RawIOBase):
    """Stands in for the socket of a response, whose own timeout would begin anew with each byte that trickles in."""

    def __init__(self, sock: socket.socket, deadline: Deadline, request: Request, early: bytes) -> None:
        self.deadline = deadline
        self._early = io.BytesIO(early)
        self._socket = sock
        self._stop = request.stop
        # At "Connection: close", http.client closes the socket early, and only an open file keeps it readable.
        self._file = sock.makefile("rb", buffering=0)

    def makefile(self, _mode: str) -> io.BufferedIOBase:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        if count := self._early.readinto(buffer):
            return count
        while not (self._stop and self._stop.is_set()):
            limit_wait(self._socket, min(self.deadline.wait_seconds(), POLL_SECONDS if self._stop else float("inf")))
            with suppress(TimeoutError):
                return self._socket.recv_into(buffer)
        raise Stopped

    def close(self) -> None:
        self._file.close()
        super().close()


def limit_wait(sock: socket.socket, seconds: float) -> None:
    if not seconds:
        raise TimeoutError("it has not responded in time")
    sock.settimeout(seconds)


def read_arrived(sock: socket.socket) -> bytes:
    """Does not wait. It must read, because with TLS a socket is also readable for a session ticket."""
    sock.settimeout(0)
    try:
        return sock.recv(PIECE_BYTES)
    except NOTHING_ARRIVED:
        return b""


def was_closed(idle: socket.socket) -> bool:
    """An idle connection has nothing to read but its end."""
    idle.settimeout(0)
    try:
        idle.recv(1)
    except OSError as error:
        return not isinstance(error, NOTHING_ARRIVED)
    return True
