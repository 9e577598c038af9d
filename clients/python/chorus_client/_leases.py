from ._errors import ChorusError
from ._runtime import Mailbox, Request, backoff
from ._servers import Servers, encode

# The codes that say that a job is no longer this worker's.
LOST = {"lease_lost", "settled", "no_topic", "no_consumer"}

TIMEOUT_MIN = 1
TIMEOUT_MAX = 10

# Until the server has refused a lease of 0, the renewals must not take the whole event loop.
INTERVAL_MIN = 0.01


class Leases:
    """Renews the leases of all jobs of a worker in one request.

    With a request for each job, they would queue for the client's connections, and a distant worker with many jobs
    would lose leases.
    """

    def __init__(self, servers: Servers, consumer_path: str, lease: float) -> None:
        self._servers = servers
        self._path = f"{consumer_path}/extend"
        self._interval = max(INTERVAL_MIN, lease / 3)
        # Other threads add and remove jobs, so each use of this is a single operation.
        self._losses_by_receipt: dict[str, Mailbox] = {}
        self._closed = servers.runtime.mailbox()

    def hold(self, receipt: str, losses: Mailbox) -> None:
        """If the job is lost, `losses` gets one ChorusError."""
        self._losses_by_receipt[receipt] = losses

    def drop(self, receipt: str) -> None:
        self._losses_by_receipt.pop(receipt, None)

    def close(self) -> None:
        self._closed.put(True)

    async def renew_until_closed(self) -> None:
        failures = 0
        while not await self._closed.get(backoff(failures) if failures else self._interval):
            failures = 0 if await self._renew_all() else failures + 1

    async def _renew_all(self) -> bool:
        """Returns whether the fate of every lease is known."""
        receipts = list(self._losses_by_receipt.copy())
        if not receipts:
            return True
        request = Request(self._path, encode({"receipts": receipts}), method="POST", is_for_job=True)
        try:
            await self._servers.send_once(request, min(max(self._interval, TIMEOUT_MIN), TIMEOUT_MAX))
        except ChorusError as error:
            if error.code not in LOST:
                return False
            self._report_losses(receipts, error)
        return True

    def _report_losses(self, receipts: list[str], refusal: ChorusError) -> None:
        """The server has renewed the leases whose outcome is "ok". A missing topic or consumer has no outcomes."""
        codes = refusal.problem.get("outcomes") or [refusal.code] * len(receipts)
        for receipt, code in zip(receipts, codes, strict=True):
            if code != "ok" and (losses := self._losses_by_receipt.pop(receipt, None)):
                losses.put(ChorusError({**refusal.problem, "code": code}))
