"""Clients for HTTP and memcached that cost little themselves, for the rows in which only the servers count."""
import http.client
import json
import socket
import ssl
from collections.abc import Sequence

from parts.survey.meter import PATIENCE_S, Survey
from parts.survey.samples import key, value

PIPELINED = 100


class Web:
    """One connection."""

    def __init__(self, port: int, tls: ssl.SSLContext | None = None) -> None:
        self.link = (http.client.HTTPSConnection("127.0.0.1", port, timeout=PATIENCE_S, context=tls) if tls
                     else http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S))

    def send(self, method: str, path: str, body: str | None = None, accept: str = "") -> http.client.HTTPResponse:
        self.link.request(method, path, body and body.encode(), {"Accept": accept} if accept else {})
        response = self.link.getresponse()
        if response.status >= 300:
            raise RuntimeError(f"{method} {path}: {response.read()[:300]!r}")
        return response

    def call(self, method: str, path: str, body: str | None = None) -> bytes:
        return self.send(method, path, body).read()

    def stream(self, path: str, count: int, mark: bytes, accept: str = "") -> None:
        """Reads until a mark has come so many times."""
        response, rest = self.send("GET", path, accept=accept), b""
        while count > 0:
            chunk = response.read1(1 << 20)
            if not chunk:
                raise RuntimeError(f"the stream {path} has ended")
            count -= (rest + chunk).count(mark)
            rest = (rest + chunk)[1 - len(mark):]
        self.link.close()

    def read_topic(self, topic: str) -> None:
        tail = {"cursor": "start", "more": True}
        while tail["more"]:
            page = self.call("GET", f"/topic/{topic}/messages?from={tail['cursor']}")
            tail = json.loads(b"{" + page[page.rindex(b'"cursor"'):])


def web_of(survey: Survey, tls: ssl.SSLContext | None = None) -> Web:
    return Web(survey.cluster.door("-http"), tls)


def measure_memcached(survey: Survey, port: int, count: int, title: str, reference: str = "", tls: ssl.SSLContext | None = None) -> None:
    """Each row is named title + kind, and has reference + kind as its reference. An item is a key."""
    def ask(kind: str, requests: Sequence[str], each: int, together: int, end: bytes) -> None:
        with survey.measured(title + kind, len(requests) * each, reference and reference + kind):
            for first in range(0, len(requests), together):
                burst = requests[first:first + together]
                door.sendall("".join(burst).encode())
                answer = b""
                while answer.count(end) < len(burst):
                    answer += door.recv(1 << 20)
                    if b"ERROR" in answer or not answer:
                        raise RuntimeError(f"{title}{kind}: {answer[-300:]!r}")

    sets = [f"set {key(i)} 0 0 100\r\n{value(i):100.100}\r\n" for i in range(10 * count)]
    gets = [f"get {key(i)}\r\n" for i in range(10 * count)]
    wide_gets = [f"get {' '.join(map(key, range(i, i + PIPELINED)))}\r\n" for i in range(0, 10 * count, PIPELINED)]
    plain = socket.create_connection(("127.0.0.1", port), PATIENCE_S)
    with tls.wrap_socket(plain, server_hostname="127.0.0.1") if tls else plain as door:
        ask("set", sets[:count], 1, 1, b"STORED")
        ask("set, pipelined", sets, 1, PIPELINED, b"STORED")
        ask("get", gets[:count], 1, 1, b"END\r\n")
        ask("get, pipelined", gets, 1, PIPELINED, b"END\r\n")
        ask("multi-get", wide_gets * 3, PIPELINED, 1, b"END\r\n")
