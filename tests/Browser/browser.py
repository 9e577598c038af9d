"""Headless Chromium over its DevTools pipe, for the checks and the benchmark of the console. It reaches only localhost."""
import base64
import json
import os
import select
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Self

PATIENCE_SECONDS = 90
FLAGS = [
    "--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-sync", "--disable-extensions",
    "--disable-background-networking", "--disable-component-update", "--no-proxy-server", "--remote-debugging-pipe",
    # Unlike localhost, proxy.test is not a secure context, which changes the headers that a browser sends.
    "--host-resolver-rules=MAP proxy.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE localhost",
]
KEY_CODES = {"Tab": 9, "Enter": 13, "Escape": 27}

# The last visible element that has a text, and that is not disabled. While a dialog is open, only those in it count.
FIND = """(selector, text) => [...(document.querySelector("dialog[open]") ?? document).querySelectorAll(selector)]
    .findLast(one => one.checkVisibility() && !one.disabled && one.textContent.includes(text))"""


class Failure(Exception):
    """The page has not done what was expected."""


def until(what: str, condition: Callable[[], Any], pause: float = 0.1) -> Any:
    """Waits for a true result, and returns it."""
    end = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < end:
        if result := condition():
            return result
        time.sleep(pause)
    raise Failure(f"waited {PATIENCE_SECONDS} seconds until {what}")


def pin_of(key: Path) -> str:
    """The flag with which Chromium accepts the certificate of this private key."""
    public = subprocess.run(["openssl", "pkey", "-in", key, "-pubout", "-outform", "der"], check=True, capture_output=True)
    digest = subprocess.run(["openssl", "dgst", "-sha256", "-binary"], input=public.stdout, check=True, capture_output=True)
    return f"--ignore-certificate-errors-spki-list={base64.b64encode(digest.stdout).decode()}"


class Browser:
    """A context manager. `errors` collects uncaught exceptions and violations of the content security policy."""

    def __init__(self, *flags: str) -> None:
        self.profile = tempfile.TemporaryDirectory(ignore_cleanup_errors=True)
        sandbox = ["--no-sandbox"] if os.geteuid() == 0 else []
        self.process = subprocess.Popen(
            ["sh", "-c", 'exec chromium "$@" 3<&0 4>&1 >/dev/null 2>&1', "-", *FLAGS, *sandbox,
             f"--user-data-dir={self.profile.name}", *flags],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        self.last_id = 0
        self.unread = b""
        self.errors: list[str] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.terminate()
        self.process.wait(PATIENCE_SECONDS)
        self.profile.cleanup()

    def call(self, method: str, session: str | None = None, **params: Any) -> Any:
        assert self.process.stdin
        self.last_id += 1
        request = {"id": self.last_id, "method": method, "params": params, **({"sessionId": session} if session else {})}
        self.process.stdin.write(json.dumps(request).encode() + b"\0")
        while (message := self.receive()).get("id") != self.last_id:
            self.note(message.get("method", ""), message.get("params", {}))
        if "error" in message:
            raise Failure(f"{method}: {message['error']['message']}")
        return message["result"]

    def receive(self) -> Any:
        assert self.process.stdout
        while b"\0" not in self.unread:
            is_ready = select.select([self.process.stdout], [], [], PATIENCE_SECONDS)[0]
            more = self.process.stdout.read(1 << 20) if is_ready else b""
            if not more:
                raise Failure("Chromium does not answer")
            self.unread += more
        text, _, self.unread = self.unread.partition(b"\0")
        return json.loads(text)

    def note(self, event: str, details: Any) -> None:
        if event == "Runtime.exceptionThrown":
            thrown = details["exceptionDetails"]
            self.errors.append(thrown.get("exception", {}).get("description", thrown["text"]))
        elif event == "Log.entryAdded" and details["entry"]["source"] == "security":
            self.errors.append(details["entry"]["text"])


class Tab:
    """A page in a window of its own, so that it counts as visible."""

    def __init__(self, browser: Browser, context: str | None = None) -> None:
        self.browser = browser
        place = {"browserContextId": context} if context else {}
        self.target = browser.call("Target.createTarget", url="about:blank", newWindow=True, **place)["targetId"]
        self.session = browser.call("Target.attachToTarget", targetId=self.target, flatten=True)["sessionId"]
        for domain in ("Runtime", "Log"):
            self.call(f"{domain}.enable")
        self.call("Emulation.setFocusEmulationEnabled", enabled=True)
        self.resize(1280, 800)

    def call(self, method: str, **params: Any) -> Any:
        return self.browser.call(method, self.session, **params)

    def resize(self, width: int, height: int, scheme: str = "light") -> None:
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False)
        self.call("Emulation.setScrollbarsHidden", hidden=True)
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def open(self, url: str) -> None:
        """Loads the page anew, even if only the fragment differs."""
        self.call("Page.navigate", url="about:blank")
        self.call("Page.navigate", url=url)

    def run(self, function: str, *arguments: object) -> Any:
        """Calls a JavaScript function in the page, and returns its result."""
        expression = f"({function})(...{json.dumps(arguments)})"
        outcome = self.call("Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True)
        if "exceptionDetails" in outcome:
            raise Failure(outcome["result"].get("description", function))
        return outcome["result"].get("value")

    def text(self, selector: str = "body") -> str:
        script = "selector => [...document.querySelectorAll(selector)].map(one => one.innerText).join('\\n')"
        return str(self.run(script, selector)).replace("\u00a0", " ")

    def count(self, selector: str) -> int:
        return int(self.run("selector => document.querySelectorAll(selector).length", selector))

    def wait(self, what: str, condition: Callable[[], Any]) -> Any:
        try:
            return until(what, condition)
        except Failure as failure:
            raise Failure(f"{failure}; the page shows:\n{self.text()[:3000]}\n{self.browser.errors}") from None

    def expect(self, text: str, selector: str = "body") -> None:
        self.wait(f"{selector} shows {text!r}", lambda: text in self.text(selector))

    def click(self, text: str, selector: str = "a, button") -> None:
        """With the mouse, so that a control which is covered or out of reach fails."""
        locate = f"""(...what) => {{
            const element = ({FIND})(...what);
            element?.scrollIntoView({{block: "nearest"}});
            const box = element?.getClientRects()[0];
            return box && {{x: box.x + Math.min(10, box.width / 2), y: box.y + box.height / 2}};
        }}"""
        place = self.wait(f"{text!r} can be clicked", lambda: self.run(locate, selector, text))
        for kind in ("mousePressed", "mouseReleased"):
            self.call("Input.dispatchMouseEvent", type=kind, button="left", clickCount=1, **place)

    def fill(self, selector: str, value: str) -> None:
        """Sets a control, and leaves the focus in it."""
        script = f"""(selector, value) => {{
            const control = ({FIND})(selector, "");
            if (!control) return false;
            control.focus();
            control.value = value;
            return control.dispatchEvent(new Event("input", {{bubbles: true}}));
        }}"""
        self.wait(f"there is a control {selector}", lambda: self.run(script, selector, value))

    def press(self, key: str) -> None:
        text = {"text": "\r"} if key == "Enter" else {}
        self.call("Input.dispatchKeyEvent", type="keyDown", key=key, windowsVirtualKeyCode=KEY_CODES[key], **text)
        self.call("Input.dispatchKeyEvent", type="keyUp", key=key, windowsVirtualKeyCode=KEY_CODES[key])

    def save(self, path: Path) -> None:
        path.write_bytes(base64.b64decode(self.call("Page.captureScreenshot")["data"]))
