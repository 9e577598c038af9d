import copy
import math

from ._clock import now, now_with_sleep
from ._errors import ChorusError, is_outage
from ._runtime import Request

# The cluster recognizes a repeat for ten minutes. Half of that is left for a copy that is under way.
REPEAT_SECONDS_MAX = 300
LAST_BYTE_SECONDS_MAX = 570


class Retries:
    """What the failed attempts of one request mean for the next."""

    def __init__(self, request: Request) -> None:
        self.request = request
        self.body = request.body
        self.failures = 0
        self.last_error: ChorusError | None = None
        # The servers with a bad certificate.
        self.untrusted: set[str] = set()
        # The servers that have had an attempt.
        self.tried: set[str] = set()
        self._is_write = request.method != "GET" and not request.is_read
        # The cluster forgets a write also while this machine sleeps.
        self._now = now_with_sleep if self._is_write else now
        # Of the first attempt that may have arrived, or else of the latest.
        self._sent_at = 0.0
        self._may_have_arrived = False

    def copy_for(self, request: Request) -> "Retries":
        """For a call that goes on alone. The attempts of its batch have been its own, too."""
        own = Retries(request)
        own._may_have_arrived, own._sent_at = self._may_have_arrived, self._sent_at
        # A refusal of the batch says nothing about this call.
        if self.last_error and is_outage(self.last_error):
            own.last_error, own.failures, own.tried = copy.copy(self.last_error), self.failures, self.tried.copy()
        return own

    def is_too_old(self) -> bool:
        """Whether it is too late to begin another attempt."""
        return self._may_have_arrived and self._now() - self._sent_at > REPEAT_SECONDS_MAX

    def note_attempt(self, url: str) -> float:
        """Returns for how long the attempt may go on sending."""
        self.tried.add(url)
        if self._may_have_arrived:
            return self._sent_at + LAST_BYTE_SECONDS_MAX - self._now()
        self._sent_at = self._now()
        return math.inf

    def reopen_batch(self) -> None:
        """A batch that has certainly not arrived is made anew, without the calls that end in the meantime."""
        if self.request.batch and not self._may_have_arrived:
            self.body = None
            self.request.batch.discard_body()

    def note(self, error: ChorusError, is_cut_short: bool = False) -> None:
        """Also gives the error its `maybe_applied`. An attempt is cut short if the time of its call has run out."""
        unsent = error.problem.get("unsent")
        if error.code == "bad_certificate":
            self.untrusted.add(error.problem["server"])
        elif is_outage(error):
            self._may_have_arrived |= not unsent
        error.maybe_applied = self._is_write and self._may_have_arrived
        # That a server is down or late says less than that one belongs to another cluster. That an attempt has had no
        # time says less than any earlier error.
        says_less = self.last_error and (is_cut_short or self.last_error.code == "other_cluster")
        if not (error.code == "unreachable" and says_less):
            self.last_error = error
        self.failures += 1

    def note_interruption(self) -> None:
        self._may_have_arrived = True

    def final_error(self, expiry: ChorusError) -> ChorusError:
        error = self.last_error or expiry
        error.maybe_applied = self._is_write and self._may_have_arrived
        return error
