"""Serves an adapter that is written in Python: `serve.py MODULE`.

The module has a class `Adapter`, whose public methods are its operations. Each caller gets one instance.
"""

import importlib
import json
import sys
import threading
import traceback
from pathlib import Path
from typing import Any

from refusal import Refusal

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "clients/python"))

module = importlib.import_module(sys.argv[1])
adapters: dict[str, object] = {}
lock = threading.Lock()


def send(reply: dict[str, Any]) -> None:
    with lock:
        print(json.dumps(reply), flush=True)


def serve(request: dict[str, Any]) -> None:
    try:
        with lock:
            caller = json.dumps(request["access"])
            if caller not in adapters:
                adapters[caller] = module.Adapter(request["access"])
        reply = {"result": getattr(adapters[caller], request["operation"])(**request["arguments"])}
    except Refusal as refusal:
        reply = {"refusal": {"code": refusal.code, "message": refusal.message}}
    except Exception:  # noqa: BLE001 - the table reports it
        reply = {"crash": traceback.format_exc()}
    send({"id": request["id"], **reply})


send({"id": 0, "result": [name for name in dir(module.Adapter) if not name.startswith("_")]})
for line in sys.stdin:
    threading.Thread(target=serve, args=(json.loads(line),), daemon=True).start()
