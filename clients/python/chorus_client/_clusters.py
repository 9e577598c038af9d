"""Which cluster a client belongs to; see docs/design/http-clients.md."""

from typing import NamedTuple

from ._errors import OUTAGES, ChorusError, log

HEADER = "X-Chorus-Cluster"


class Cluster(NamedTuple):
    """What a server says in the header."""

    id: str
    # Empty unless it is a group of a sharded store.
    store: str
    # The clusters from which it was restored.
    ancestors: frozenset[str]

    def is_part_of(self, other: "Cluster") -> bool:
        """An old server of a restored group still names the store, but is no longer a part of it."""
        if self.id in other.ancestors or other.id in self.ancestors:
            return False
        return self.id == other.id or (self.store != "" and self.store == other.store)

    def has_replaced_group(self, other: "Cluster") -> bool:
        """Whether an operator has restored that group, and rebound it to the same store."""
        return other.id in self.ancestors and self.store != "" and self.store == other.store

    def header(self) -> str:
        if not self.store:
            return self.id
        return " ".join([self.id, f"store={self.store}", *(f"from={one}" for one in self.ancestors)])


class Answer(NamedTuple):
    """The response of one server to a survey."""

    url: str
    cluster: Cluster
    is_ready: bool


def cluster_of(header: str) -> Cluster:
    first, *words = header.split(" ")
    stores = [word.removeprefix("store=") for word in words if word.startswith("store=")]
    ancestors = frozenset(word.removeprefix("from=") for word in words if word.startswith("from="))
    return Cluster(first, stores[0] if stores else "", ancestors)


class ClusterChoice:
    """A client chooses once, when its servers agree. It moves only to a cluster that was restored from its own.

    Thread-safe without a lock, which a signal handler could not take: each field is replaced as a whole.
    """

    def __init__(self, server_count: int) -> None:
        # For each request. A server of another cluster refuses it.
        self.headers: dict[str, str] = {}
        self._own: Cluster | None = None
        # A cluster that has refused a request, and was restored from the own one.
        self._heir: Cluster | None = None
        self._has_compared = server_count == 1
        self._merged_header = ""

    def needs_survey(self) -> bool:
        return not self._has_compared or self._heir is not None

    def note(self, status: int, header: str | None) -> None:
        """Takes the response to a request."""
        is_served = status not in OUTAGES
        self._has_compared |= is_served
        if not header or header == self._merged_header:
            return
        cluster, own = cluster_of(header), self._own
        if is_served and (not own or cluster.is_part_of(own) or cluster.has_replaced_group(own)):
            self._merge(cluster)
            self._merged_header = header
        elif own and cluster.ancestors & {own.id, own.store}:
            self._heir = cluster

    def decide(self, answers: list[Answer]) -> None:
        """Raises if the servers of a new client belong to two clusters."""
        own, heir = self._own, self._heir
        if not own:
            self._choose(answers)
        elif heir:
            self._heir = None
            # A restored cluster that runs beside the own one may be a drill.
            if not any(answer.cluster.is_part_of(own) for answer in answers):
                log.warning("cluster %s was restored from %s, and has replaced it; writes may be lost", heir.id, own.id)
                self._take(heir)

    def _choose(self, answers: list[Answer]) -> None:
        # An old machine that has returned without a majority can do no harm.
        ancestors = {one for answer in answers for one in answer.cluster.ancestors}
        answers = [answer for answer in answers if answer.is_ready or answer.cluster.id not in ancestors]
        for one in answers:
            for other in answers:
                if not one.cluster.is_part_of(other.cluster):
                    raise two_clusters(one, other)
        for answer in answers:
            self._merge(answer.cluster)
            self._has_compared = True

    def _merge(self, cluster: Cluster) -> None:
        own = self._own or cluster
        # A replica that is still applying its log may not know its store yet.
        self._take(Cluster(cluster.id, cluster.store or own.store, cluster.ancestors | own.ancestors))

    def _take(self, cluster: Cluster) -> None:
        self._own = cluster
        self.headers = {HEADER: cluster.header()}


def two_clusters(one: Answer, other: Answer) -> ChorusError:
    detail = f"the servers belong to two clusters: {one.url} to {one.cluster.id}, {other.url} to {other.cluster.id}"
    cure = "List servers of one cluster only. After a restore, stop the servers of the old one"
    # A server that is not ready may be about to learn that it belongs to the same sharded store.
    status = 409 if one.is_ready and other.is_ready else 503
    problem = {"code": "two_clusters", "status": status, "detail": detail, "cure": cure}
    return ChorusError({**problem, "unsent": "two_clusters"})
