"""The parts of the model that have a size and a speed: a link, and a work queue whose jobs cross it."""

import asyncio
import math
from types import SimpleNamespace

TICK = 0.1


class Link:
    """One direction of a link. Its transfers have equal shares, as those of TCP roughly do."""

    def __init__(self, bytes_per_second=math.inf):
        self.bytes_per_second = bytes_per_second
        self.carried_bytes = 0
        self._transfers = []

    def carry(self, size, request, on_piece):
        """Calls `on_piece` with the number of bytes that have arrived, and with whether they were the last."""
        if self.bytes_per_second == math.inf:
            on_piece(size, True)
            return
        if not self._transfers:
            asyncio.get_running_loop().call_later(TICK, self._tick)
        self._transfers.append(SimpleNamespace(left=size, request=request, on_piece=on_piece))

    def cross(self, size, request, on_end):
        self.carry(size, request, lambda _, is_last: is_last and on_end())

    def interrupt(self, first_seconds, other_seconds):
        """After an outage, each connection goes on only when TCP next repeats a packet."""
        transfers, self._transfers = self._transfers, []
        for index, one in enumerate(transfers):
            seconds = other_seconds if index else first_seconds
            asyncio.get_running_loop().call_later(seconds, self.carry, one.left, one.request, one.on_piece)

    def _tick(self):
        transfers = sorted((one for one in self._transfers if one.request.is_open), key=lambda one: one.left)
        budget, pieces = self.bytes_per_second * TICK, []
        for index, transfer in enumerate(transfers):
            pieces.append(min(transfer.left, math.ceil(budget / (len(transfers) - index))))
            budget -= pieces[-1]
            transfer.left -= pieces[-1]
        self.carried_bytes += sum(pieces)
        self._transfers = [transfer for transfer in transfers if transfer.left]
        if self._transfers:
            asyncio.get_running_loop().call_later(TICK, self._tick)
        for transfer, piece in zip(transfers, pieces, strict=True):
            transfer.on_piece(piece, not transfer.left)


class ModelQueue:
    """A take counts an attempt. A job whose lease has lapsed is lost to its worker, as if another had asked for it."""

    def __init__(self, world, sizes):
        self.world = world
        self.lapses = 0
        self.jobs = [SimpleNamespace(size=size, attempt=0, leased_until=-1, is_done=False) for size in sizes]
        world.routes = {"take": self._take, "extend": self._settle, "ack": self._settle, "release": self._refund}

    def is_done(self):
        return all(job.is_done for job in self.jobs)

    def _take(self, request):
        self._lease = float(request.query["lease"])
        bytes_left = int(request.headers.get("X-Chorus-Bytes-Max") or 4 << 20)
        messages = []
        for offset, job in enumerate(self.jobs):
            if job.is_done or job.leased_until >= self.world.now:
                continue
            if len(messages) == int(request.query["limit"]) or (messages and job.size > bytes_left):
                break
            self.lapses += job.attempt > 0
            job.attempt += 1
            job.leased_until = self.world.now + self._lease
            bytes_left -= job.size
            place = {"partition": 0, "offset": offset, "time": "2030-01-01T00:00:00Z", "attempt": job.attempt}
            messages.append({**place, "value": " " * job.size, "receipt": f"{offset} {job.attempt}"})
        if bytes_left < 0:
            request.response_headers["X-Chorus-Receipt"] = messages[0]["receipt"]
        request.response_headers["X-Chorus-Take"] = ",".join(message["receipt"] for message in messages)
        request.wait = 0 if messages else 2
        return {"messages": messages}

    def _refund(self, request):
        receipts = request.released_take.split(",") if request.released_take else []
        held = [job for offset, job in enumerate(self.jobs) if f"{offset} {job.attempt}" in receipts]
        for job in held:
            job.attempt -= 1
            job.leased_until = self.world.now + 1
        return {"released": len(held)}

    def _settle(self, request):
        outcomes = []
        for receipt in request.receipts:
            offset, attempt = map(int, receipt.split())
            job = self.jobs[offset]
            is_held = job.attempt == attempt and job.leased_until >= self.world.now
            if is_held:
                job.leased_until = self.world.now + self._lease
                job.is_done |= request.route == "ack"
            outcomes.append("ok" if job.is_done or is_held else "lease_lost")
        return {"status": 409, "code": "lease_lost", "outcomes": outcomes} if "lease_lost" in outcomes else {}
