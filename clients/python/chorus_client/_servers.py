import asyncio
import json
import os
import random
import ssl
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import replace
from http.client import BadStatusLine, HTTPException, RemoteDisconnected, UnknownProtocol
from numbers import Number
from typing import Any, NamedTuple, NoReturn
from urllib.parse import urlsplit

from ._errors import ChorusError, check_type, is_outage
from ._runtime import Deadline, Request, Response, Runtime, backoff

# A server says within about ten seconds that it has no leader, so one that takes longer hangs.
ATTEMPT_SECONDS = 15.0

# A new client knows nothing about the server that it has drawn, and soon tries another one.
FIRST_ATTEMPT_SECONDS = 2.0

# A call that is cancelled after this long leaves its server. Otherwise callers whose own timeouts are shorter than an
# attempt would stay at a hung server for ever.
SLOW_SECONDS = 0.1

# The cluster recognizes a repeat for ten minutes. Half of that is left for a copy that is under way.
TIMEOUT_SECONDS_MAX = 300

# A server may close the connection during a longer body. That would look like an outage, for which a worker waits.
BODY_BYTES_MAX = 5 << 20

Tls = str | os.PathLike[str] | ssl.SSLContext | None


class Reply(NamedTuple):
    json: Any
    # Where the next page of a list begins.
    more: str | None


def encode(body: object) -> bytes:
    # Half a surrogate pair, which an error may quote, becomes an escape of JSON.
    return json.dumps(body, ensure_ascii=False, allow_nan=False, default=refuse).encode(errors="backslashreplace")


def refuse(value: object) -> NoReturn:
    """Values are text by the time that a body is encoded, so this is another argument."""
    raise TypeError(f"keys, names, headers and settings cannot be of type {type(value).__name__}; convert it first")


def urls_of(servers: str | Sequence[str]) -> list[str]:
    if not servers:
        raise ValueError("name at least one server")
    check_type("servers", servers, Iterable, "a URL or a list of URLs")
    urls = [str(url).strip().rstrip("/") for url in (servers.split(",") if isinstance(servers, str) else servers)]
    for parts in map(urlsplit, urls):
        if parts.scheme not in ("http", "https") or not parts.hostname or parts.username or parts.port == 0:
            raise ValueError('name the HTTP ports of the servers, such as "http://localhost:18000"')
    return list(dict.fromkeys(urls))


def context_of(tls: Tls, urls: list[str]) -> ssl.SSLContext | None:
    if isinstance(tls, str | os.PathLike):
        return ssl.create_default_context(cafile=tls)
    if all(urlsplit(url).scheme == "http" for url in urls):
        return tls
    # Other libraries take True for the authorities of the system. False does not switch the check off.
    if not tls or isinstance(tls, bool):
        return ssl.create_default_context()
    if not hasattr(tls, "wrap_socket"):
        raise TypeError(f"tls must be the path of a certificate or an SSLContext, and not {type(tls).__name__}")
    return tls


class Servers:
    """Sends requests to one server of a cluster, and moves on to the next when that fails. Thread-safe."""

    def __init__(self, runtime: Runtime, urls: list[str], token: str | None, timeout: float) -> None:
        check_type("timeout", timeout, Number, "a number of seconds")
        check_type("token", token or "", str, "a string")
        if not 0 < timeout <= TIMEOUT_SECONDS_MAX:
            raise ValueError(f"timeout must be above 0, and at most {TIMEOUT_SECONDS_MAX} seconds")
        # The error of the HTTP library would quote the token.
        if token and not token.strip().isprintable():
            raise ValueError("the token has a line break or another control character; pass only the token")
        self.runtime = runtime
        self.urls = urls
        self._current = random.randrange(len(urls))
        self._headers = {"Accept": "*/*"}
        if token:
            self._headers["Authorization"] = f"Bearer {token.strip()}"
        self._timeout = timeout
        self._has_had_response = False

    def url_except(self, excluded: set[str]) -> str:
        """The server that is in use, or any other if that is excluded."""
        url = self.urls[self._current]
        return random.choice([other for other in self.urls if other not in excluded]) if url in excluded else url

    async def send(self, request: Request) -> Reply:
        """Repeats a request until a server responds or the time is over. It must be safe to repeat."""
        if len(request.body or b"") > BODY_BYTES_MAX:
            detail = f"a request can have at most {BODY_BYTES_MAX} bytes"
            raise ChorusError({"code": "too_large", "status": 413, "detail": detail, "cure": "Write less at once"})
        deadline = Deadline(self._timeout)
        # One server that hangs must leave time for the others.
        attempt_seconds = min(ATTEMPT_SECONDS, self._timeout / min(len(self.urls), 2))
        failures = 0
        maybe_applied = False
        untrusted: set[str] = set()
        while True:
            # To the HTTP libraries, a timeout of zero means something else.
            seconds = max(0.001, min(attempt_seconds, deadline.left()))
            if failures == 0 and not self._has_had_response and len(self.urls) > 1:
                seconds = min(seconds, FIRST_ATTEMPT_SECONDS)
            try:
                return await self.send_once(request, seconds)
            except ChorusError as error:
                if error.code == "bad_certificate":
                    untrusted.add(error.problem["server"])
                elif is_outage(error):
                    maybe_applied = request.body is not None
                if is_outage(error):
                    failures += 1
                    await self.runtime.sleep(min(backoff(failures), deadline.left()))
                if not is_outage(error) or not deadline.left() or len(untrusted) == len(self.urls):
                    error.maybe_applied = maybe_applied
                    raise

    async def send_once(self, request: Request, timeout: float = ATTEMPT_SECONDS) -> Reply:
        url = self.urls[self._current]
        start = time.monotonic()
        try:
            with self.noting_failures(url), closing(await self.open(url, request, timeout)) as response:
                content = json.loads(await body_of(response))
                if request.check:
                    request.check(content)
                return Reply(content, response.header("X-Chorus-More"))
        except asyncio.CancelledError:
            if time.monotonic() - start >= SLOW_SECONDS:
                self._leave(url)
            raise

    async def open(self, url: str, request: Request, timeout: float) -> Response:
        """Returns a successful response, which the caller must close. Use it within `noting_failures`."""
        response = await self.runtime.open(url, replace(request, headers={**self._headers, **request.headers}), timeout)
        self._has_had_response = True
        if response.status < 300:
            return response
        with closing(response):
            raise refusal_of(url, response, await body_of(response))

    @contextmanager
    def noting_failures(self, url: str) -> Iterator[None]:
        """Turns failures of the network into a ChorusError, and leaves the server at an outage."""
        try:
            yield
        except ChorusError as error:
            if is_outage(error):
                self._leave(url)
            raise
        except (OSError, HTTPException, json.JSONDecodeError, UnicodeDecodeError) as cause:
            self._leave(url)
            # These errors quote the bytes of the response, which must not reach a terminal, even in a traceback.
            if isinstance(cause, BadStatusLine | UnknownProtocol) and not isinstance(cause, RemoteDisconnected):
                raise unreachable(url, HTTPException("its response is not HTTP")) from None
            raise unreachable(url, cause) from cause

    def _leave(self, url: str) -> None:
        number = self.urls.index(url)
        # Another request may have left this server already.
        if number == self._current:
            self._current = (number + 1) % len(self.urls)


async def body_of(response: Response) -> bytearray:
    body = bytearray()
    while piece := await response.read():
        body += piece
    return body


def unreachable(url: str, cause: Exception) -> ChorusError:
    detail = f"a request to {url} has failed: {cause}"
    if isinstance(cause, ssl.SSLCertVerificationError):
        cure = "Pass its authority's file as tls= (or in a keyring as ca.crt), and check its host names and dates"
        return ChorusError({"code": "bad_certificate", "server": url, "detail": detail, "cure": cure})
    cure = "Check that the server runs, and that this is the address and certificate of its -http port"
    return ChorusError({"code": "unreachable", "detail": detail, "cure": cure})


def refusal_of(url: str, response: Response, body: bytearray) -> ChorusError:
    # A proxy sends its own errors as HTML.
    problem = json.loads(body) if "application/problem+json" in (response.header("Content-Type") or "") else {}
    if not problem and response.status == 400 and url.startswith("http:"):
        problem["cure"] = "If this port has TLS, use https://"
    detail = f"{url} responds with status {response.status}"
    return ChorusError({"code": "http_error", "detail": detail, **problem, "status": response.status})
