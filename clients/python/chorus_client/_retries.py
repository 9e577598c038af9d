from ._errors import ChorusError, is_outage
from ._runtime import Request


class Retries:
    """What the failed attempts of one request mean for the next."""

    def __init__(self, request: Request) -> None:
        self.request = request
        self.failures = 0
        self.last_error: ChorusError | None = None
        # The servers with a bad certificate.
        self.untrusted: set[str] = set()
        self._is_write = request.method != "GET"
        self._maybe_applied = False
        self._lane = request.lane
        self._uses_lane = False
        self._may_have_arrived = False

    def choose_lane(self, servers_have_lanes: bool | None) -> str:
        """The lane that the next attempt names, if any.

        To the cluster, a publish with a lane is no repeat of one without. So once a copy may have arrived, the form
        stays, even if only some servers accept it.
        """
        if not self._may_have_arrived:
            self._uses_lane = bool(servers_have_lanes)
        return self._lane if self._uses_lane else ""

    def note(self, error: ChorusError) -> None:
        """Also gives the error its `maybe_applied`."""
        unsent = error.problem.get("unsent")
        if error.code == "bad_certificate":
            self.untrusted.add(error.problem["server"])
        elif unsent == "old_server":
            if not self._may_have_arrived:
                self._lane = ""
        elif is_outage(error):
            self._maybe_applied = self._is_write
            self._may_have_arrived |= unsent != "no_listener"
        error.maybe_applied = self._maybe_applied
        self.last_error = error
        self.failures += 1

    def note_interruption(self) -> None:
        self._may_have_arrived = True
        self._maybe_applied = self._is_write

    def final_error(self, expiry: ChorusError) -> ChorusError:
        error = self.last_error or expiry
        error.maybe_applied = self._maybe_applied
        return error
