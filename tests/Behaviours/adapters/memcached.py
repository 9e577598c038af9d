"""pymemcache, with a connection for each call. It tries the next server only if one refuses the connection."""

from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any

from certificates import context_of
from pymemcache.client.base import Client
from pymemcache.exceptions import MemcacheClientError, MemcacheServerError, MemcacheUnexpectedCloseError
from refusal import Refusal


class Adapter:
    def __init__(self, access: dict[str, Any]) -> None:
        self._addresses = access["memcached"]
        self._token = access["token"]
        self._tls = context_of(access["certificate"])

    def get(self, key):
        return self.get_many([key])[0]

    def get_many(self, keys):
        with self._cache() as cache:
            values = cache.get_many(keys)
        return [values[key].decode() if key in values else None for key in keys]

    def version(self, key):
        with self._cache() as cache:
            return int(cache.gets(key)[1])

    def set(self, key, value, ttl_seconds=0):
        with self._cache() as cache:
            cache.set(key, value, expire=ttl_seconds)

    def replace(self, key, value, version):
        with self._cache() as cache:
            if not cache.cas(key, value, str(version)):
                raise Refusal("condition_failed", "EXISTS or NOT_FOUND")

    def delete(self, key):
        with self._cache() as cache:
            cache.delete(key)

    def increment(self, key):
        with self._cache() as cache:
            return cache.incr(key, 1)

    @contextmanager
    def _cache(self) -> Iterator[Client]:
        try:
            with closing(self._connect()) as cache:
                yield cache
        except (MemcacheUnexpectedCloseError, ConnectionError) as error:
            raise Refusal("outcome_unknown", repr(error)) from error
        except MemcacheServerError as error:
            code = "outcome_unknown" if "outcome unknown" in str(error) else "server_error"
            raise Refusal(code, str(error)) from error
        except MemcacheClientError as error:
            raise Refusal("client_error", str(error)) from error

    def _connect(self) -> Client:
        for address in self._addresses:
            host, port = address.split(":")
            cache = Client(
                (host, int(port)), default_noreply=False, encoding="utf-8", timeout=110, tls_context=self._tls
            )
            try:
                if self._token:
                    cache.set("auth", f"user {self._token}")
                else:
                    cache.version()
                return cache
            except (MemcacheUnexpectedCloseError, ConnectionError):
                cache.close()
        raise Refusal("unreachable", "no server accepts a connection")
