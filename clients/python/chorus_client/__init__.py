"""Keys, transactions, timers, workers and subscriptions of a Chorus cluster, over HTTP."""

from ._async_client import AsyncChorus
from ._client import Chorus
from ._errors import ChorusError, RejectJob
from ._job import Job, PostponeJob
from ._past import PastChange
from ._reading import AsyncReading, Reading
from ._subscribers import Subscribers
from ._subscription import StreamMessage
from ._testing import RecordedEffects, make_job
from ._transaction import Transaction
from ._values import Entry, Message, Place
from ._watch import Change
from ._work_queue import AsyncWorkQueue, JobDescription, QueueDescription, WorkQueue

__all__ = [
    "AsyncChorus",
    "AsyncReading",
    "AsyncWorkQueue",
    "Change",
    "Chorus",
    "ChorusError",
    "Entry",
    "Job",
    "JobDescription",
    "Message",
    "PastChange",
    "Place",
    "PostponeJob",
    "QueueDescription",
    "Reading",
    "RecordedEffects",
    "RejectJob",
    "StreamMessage",
    "Subscribers",
    "Transaction",
    "WorkQueue",
    "make_job",
]
