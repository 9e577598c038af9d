"""Keys, transactions, timers, workers and subscriptions of a Chorus cluster, over HTTP."""

from ._async_client import AsyncChorus
from ._client import Chorus
from ._errors import ChorusError, RejectJob
from ._job import Job
from ._past import PastChange
from ._reading import AsyncReading, Reading
from ._subscribers import Subscribers
from ._subscription import StreamMessage
from ._testing import RecordedEffects, make_job
from ._transaction import Transaction
from ._values import Entry, Message, Place
from ._watch import Change

__all__ = [
    "AsyncChorus",
    "AsyncReading",
    "Change",
    "Chorus",
    "ChorusError",
    "Entry",
    "Job",
    "Message",
    "PastChange",
    "Place",
    "Reading",
    "RecordedEffects",
    "RejectJob",
    "StreamMessage",
    "Subscribers",
    "Transaction",
    "make_job",
]
