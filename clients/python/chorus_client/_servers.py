import asyncio
import json
import math
import os
import random
import ssl
import threading
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from http.client import BadStatusLine, HTTPException, RemoteDisconnected, UnknownProtocol
from numbers import Number
from typing import Any, NamedTuple, NoReturn
from urllib.parse import urlsplit

from ._clock import CallClock, Deadline, LoopClock, now
from ._clusters import HEADER, ClusterChoice
from ._errors import ChorusError, check_type, is_outage
from ._link import Limits, Transfer
from ._pool import Need, RequestDeadline, Turn
from ._retries import REPEAT_SECONDS_MAX, Retries
from ._rotation import Rotation
from ._runtime import NotConnected, Request, Response, Runtime, backoff
from ._scope import Scope, Scopes
from ._survey import Survey

DEFAULT_TIMEOUT = 30

# A server says within about ten seconds that it has no leader, so an attempt without progress for longer hangs.
PATIENCE_SECONDS = 15.0

# A new client knows nothing about the server that it has drawn, and soon tries another one.
FIRST_SILENCE_SECONDS = 2.0

# A call that is cancelled after this long leaves its server. Otherwise callers whose own timeouts are shorter than an
# attempt would stay at a hung server for ever.
SLOW_SECONDS = 0.1

# The first attempt at a server ends when that has answered no request for this long. Other calls wait behind it.
SILENCE_SECONDS = 3.0

# A server may close the connection during a longer body. That would look like an outage, for which a worker waits.
BODY_BYTES_MAX = 5 << 20

Tls = str | os.PathLike[str] | ssl.SSLContext | None


class Reply(NamedTuple):
    json: Any
    # Where the next page of a list begins.
    more: str | None
    # Of the body.
    size: int
    download_seconds: float


def encode(body: object) -> bytes:
    # Half a surrogate pair, which an error may quote, becomes an escape of JSON.
    return ENCODER.encode(body).encode(errors="backslashreplace")


def refuse(value: object) -> NoReturn:
    """Values are text by the time that a body is encoded, so this is another argument."""
    raise TypeError(f"keys, names, headers and settings cannot be of type {type(value).__name__}; convert it first")


ENCODER = json.JSONEncoder(ensure_ascii=False, allow_nan=False, default=refuse)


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

    def __init__(self, runtime: Runtime, urls: list[str], token: str | None, timeout: float | None) -> None:
        self._arguments = (runtime, urls, token, timeout)
        self.clock = (LoopClock if runtime.is_async else CallClock)(can_pause=timeout is None)
        if timeout is None:
            timeout = DEFAULT_TIMEOUT
        check_type("timeout", timeout, Number, "a number of seconds")
        check_type("token", token or "", str, "a string")
        if not 0 < timeout <= REPEAT_SECONDS_MAX:
            raise ValueError(f"timeout must be above 0, and at most {REPEAT_SECONDS_MAX} seconds")
        # The error of the HTTP library would quote the token.
        if token and not token.strip().isprintable():
            raise ValueError("the token has a line break or another control character; pass only the token")
        self.runtime = runtime
        self.urls = urls
        self._rotation = Rotation(urls)
        self._cluster = ClusterChoice(len(urls))
        self._headers = {"Accept": "*/*"}
        if token:
            self._headers["Authorization"] = f"Bearer {token.strip()}"
        self.timeout = timeout
        self._answered_at: dict[str, float] = {}
        # The problem of the last outage, unless an attempt has succeeded since.
        self._last_outage: dict[str, Any] | None = None
        self._scopes = Scopes(runtime, self._rotation, self.clock)

    def __reduce__(self) -> tuple[object, ...]:
        """A copy, as pickle makes it, begins anew: it must not share locks, lanes or times with this client."""
        return Servers, self._arguments

    def scope(self) -> Scope:
        # A child process lacks the threads of its parent's calls, and must not use the names of its lanes.
        if self._scopes.process != os.getpid():
            self._scopes = Scopes(self.runtime, self._rotation, self.clock)
        return self._scopes.current()

    def new_deadline(self) -> RequestDeadline:
        return RequestDeadline(self.clock, self.timeout)

    def url_except(self, excluded: set[str]) -> str:
        """The server that is in use, or any other if that is excluded."""
        url = self._rotation.url()
        return random.choice([other for other in self.urls if other not in excluded]) if url in excluded else url

    async def compare_clusters(self, seconds: float = math.inf) -> bool:
        """Precedes each attempt. Returns False if the time is over first."""
        if not self._cluster.needs_survey():
            return True
        if not seconds:
            return False
        scope = self.scope()
        survey = scope.survey
        if not survey or not survey.left():
            survey = scope.survey = Survey(self.runtime, self.urls, min(FIRST_SILENCE_SECONDS, self.timeout / 4))
            await survey.start()
        if not await survey.wait(seconds):
            return False
        answers = survey.answers.copy()
        self._cluster.decide(answers)
        if answers:
            self._rotation.prefer([answer.url for answer in answers])
            self._answered_at.update({answer.url: now() for answer in answers})
        return True

    async def send(self, request: Request) -> Reply:
        """Repeats a request until a server responds or the time is over. It must be safe to repeat."""
        return await self.resume(Retries(request), self.new_deadline())

    async def resume(self, retries: Retries, deadline: RequestDeadline) -> Reply:
        """The same for a request that may have had attempts already."""
        while True:
            try:
                reply = await self._attempt_in_pool(retries.request, deadline, retries)
                break
            except ChorusError as error:
                retries.note(error, is_cut_short=not deadline.left())
                if not is_outage(error) or retries.request.is_shared or len(retries.untrusted) == len(self.urls):
                    raise
            retries.reopen_batch()
            await self.runtime.sleep(min(backoff(retries.failures), deadline.left()))
        if reply is None:
            raise retries.final_error(self.expiry())
        return reply

    async def send_once(self, request: Request, patience: float = PATIENCE_SECONDS) -> Reply:
        """Makes one attempt, which lasts while it makes progress.

        Unless it is for a job, it bypasses the pool, because a take waits at its server. It never waits for room in the
        window, because a renewal must keep its pace.
        """
        if not request.is_for_job:
            await self.compare_clusters()
            return await self.attempt(self._rotation.url(), request, Limits(patience))
        reply = await self._attempt_in_pool(request, RequestDeadline(self.clock, patience), None)
        if reply is None:
            raise self.expiry()
        return reply

    async def ask_one(self, url: str, request: Request) -> Reply:
        """Makes one attempt at a certain server, for a request that it answers by itself."""
        return await self.attempt(url, request, Limits(min(SILENCE_SECONDS, self.timeout)))

    def expiry(self) -> ChorusError:
        """The error of a call whose time has run out while it was waiting for others."""
        silence = TimeoutError("it has not responded in time")
        return ChorusError(self._last_outage or unreachable(self._rotation.url(), silence).problem)

    async def attempt(self, url: str, request: Request, limits: Limits) -> Reply:
        link = self.scope().link
        transfer = link.begin(url, size_of(request.path, request.body), limits, self._answered_at)
        try:
            with self.noting_failures(url), closing(await self.open(url, request, transfer)) as response:
                transfer.note_response()
                if request.on_headers:
                    request.on_headers(response.header)
                body = await body_of(response, transfer)
                seconds = now() - transfer.responded_at
                content = json.loads(body)
                if request.check:
                    request.check(content)
                self._last_outage = None
                if request.body:
                    link.note_delivery(transfer)
                return Reply(content, response.header("X-Chorus-More"), len(body), seconds)
        except ChorusError as error:
            if is_outage(error):
                self._last_outage = error.problem
                link.note_outage(transfer, error.status)
            if transfer.is_large and not transfer.left():
                link.window.collapse()
            raise
        except asyncio.CancelledError:
            if now() - transfer.start >= SLOW_SECONDS:
                self._rotation.leave(url)
            raise
        finally:
            link.end(transfer)

    async def open(self, url: str, request: Request, deadline: Deadline) -> Response:
        """Returns a successful response, which the caller must close. Use it within `noting_failures`."""
        headers = {**self._headers, **self._cluster.headers, **request.headers}
        whole = request._replace(path=request.path + request.lane, headers=headers)
        response = await self.runtime.open(url, whole, deadline)
        self._answered_at[url] = now()
        self._cluster.note(response.status, response.header(HEADER))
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
                self._rotation.leave(url)
            raise
        except (OSError, HTTPException, json.JSONDecodeError, UnicodeDecodeError) as cause:
            self._rotation.leave(url)
            # These errors quote the bytes of the response, which must not reach a terminal, even in a traceback.
            if isinstance(cause, BadStatusLine | UnknownProtocol) and not isinstance(cause, RemoteDisconnected):
                raise unreachable(url, HTTPException("its response is not HTTP")) from None
            raise unreachable(url, cause) from (cause.args[0] if isinstance(cause, NotConnected) else cause)

    async def _attempt_in_pool(
        self, request: Request, deadline: RequestDeadline, retries: Retries | None
    ) -> Reply | None:
        """Returns None if the time is over before it has its turn."""
        scope, thread = self.scope(), threading.get_ident()
        # A finalizer may interrupt this thread while it has the lock of the pool, and must then stay out of the lanes.
        is_outermost = not self.runtime.is_async and thread not in scope.threads_in_calls
        try:
            if is_outermost:
                scope.threads_in_calls.add(thread)
            return await self._attempt_in_turn(scope, request, deadline, retries)
        finally:
            if is_outermost:
                scope.threads_in_calls.discard(thread)

    async def _attempt_in_turn(
        self, scope: Scope, request: Request, deadline: RequestDeadline, retries: Retries | None
    ) -> Reply | None:
        if not await self.compare_clusters(deadline.left()):
            return None
        turn = None
        need = need_of(request, deadline, retries)
        if self.runtime.can_queue() and not scope.is_locked_by_this_thread():
            turn = await scope.pool.acquire(need, self._ask_for_slots)
            if not turn:
                return None
        url = turn.url if turn else self._rotation.url()
        has_outcome = False
        try:
            if not deadline.left() or (retries and retries.is_too_old()):
                return None
            if retries:
                request = request._replace(body=make_body(scope, turn, retries))
            limits = self._limits_of(url, retries, deadline) if retries else Limits(deadline.seconds)
            reply = await self.attempt(url, request, limits)
            has_outcome = True
            return reply
        except ChorusError as error:
            has_outcome = not is_outage(error)
            raise
        except BaseException:
            if retries:
                retries.note_interruption()
            raise
        finally:
            if turn:
                scope.pool.release(turn, need, has_outcome)

    async def _ask_for_slots(self, timeout: float) -> tuple[int, object]:
        """The status is 0 after a failure. This is no attempt: a server that is cut off responds, and must be left."""
        request = Request("/slots", headers=self._headers)
        deadline = Deadline(min(timeout, FIRST_SILENCE_SECONDS))
        try:
            with closing(await self.runtime.open(self._rotation.url(), request, deadline)) as response:
                body = await body_of(response)
            return response.status, json.loads(body) if response.status == 200 else None
        except (OSError, HTTPException, ValueError):
            return 0, None

    def _limits_of(self, url: str, retries: Retries, deadline: RequestDeadline) -> Limits:
        """One server that hangs must leave time for the others. If all are slow, one attempt must get its patience."""
        patience = min(PATIENCE_SECONDS, self.timeout / min(len(self.urls), 2))
        is_first = retries.failures == 0
        may_move_on = is_first or (url not in retries.tried and deadline.left() > SILENCE_SECONDS + patience)
        silence = SILENCE_SECONDS if may_move_on and not retries.request.outwaits_silence else math.inf
        if is_first and not self._answered_at:
            silence = FIRST_SILENCE_SECONDS
        if len(self.urls) == 1:
            silence = math.inf
        return Limits(patience, silence, retries.note_attempt(url), deadline)


def size_of(path: str, body: bytes | None) -> int:
    """A key can make a path as long as a body."""
    return len(path) + len(body or b"")


def need_of(request: Request, deadline: RequestDeadline, retries: Retries | None) -> Need:
    if not retries:
        return Need(request, False, 0, deadline)
    size = request.batch.size if request.batch and retries.body is None else size_of(request.path, retries.body)
    return Need(request, retries.failures > 0, size, deadline)


def make_body(scope: Scope, turn: Turn | None, retries: Retries) -> bytes | None:
    request = retries.request
    if request.batch and retries.body is None:
        retries.body = request.batch.make_body(scope.pool.batch_bytes_of(turn) if turn else math.inf)
    if turn:
        turn.size = size_of(request.path, retries.body)
    if len(retries.body or b"") > BODY_BYTES_MAX:
        detail = f"a request can have at most {BODY_BYTES_MAX} bytes"
        raise ChorusError({"code": "too_large", "status": 413, "detail": detail, "cure": "Write less at once"})
    return retries.body


async def body_of(response: Response, transfer: Transfer | None = None) -> bytearray:
    body = bytearray()
    while piece := await response.read():
        body += piece
        if transfer:
            transfer.note_received(len(piece))
    return body


def unreachable(url: str, cause: Exception) -> ChorusError:
    detail = f"a request to {url} has failed: {cause}"
    if isinstance(cause, ssl.SSLCertVerificationError):
        cure = "Pass its authority's file as tls= (or in a keyring as ca.crt), and check its host names and dates"
        return ChorusError({"code": "bad_certificate", "server": url, "detail": detail, "cure": cure})
    cure = "Check that the server runs, and that this is the address and certificate of its -http port"
    problem = {"code": "unreachable", "detail": detail, "cure": cure}
    return ChorusError({**problem, "unsent": "no_listener"} if isinstance(cause, NotConnected) else problem)


def refusal_of(url: str, response: Response, body: bytearray) -> ChorusError:
    # A proxy sends its own errors as HTML.
    problem = json.loads(body) if "application/problem+json" in (response.header("Content-Type") or "") else {}
    if not problem and response.status == 400 and url.startswith("http:"):
        problem["cure"] = "If this port has TLS, use https://"
    if not problem and response.status == 414:
        problem["cure"] = "Use shorter keys, prefixes or patterns, or fewer of them"
    detail = f"{url} responds with status {response.status}"
    return ChorusError({"code": "http_error", "detail": detail, **problem, "status": response.status})
