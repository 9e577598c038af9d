"""Stands in for scheduler, kubelet and DNS in tests/Machines/test-kubernetes: runs each pod in a network namespace.

    kubelet.py API_URL CERTIFICATE TOKEN_FILE

In the working directory, images/NAME holds the programs of an image, and root is the file system around them. It writes
pods/NAME/ with the process id and output of a pod, the file hosts, and a line for each event to standard output.
"""

import base64
import http.client
import itertools
import json
import os
import re
import signal
import ssl
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

Json = dict[str, Any]

SCRIPTS = Path(__file__).resolve().parent
HERE = Path.cwd()
POLL_SECONDS = 0.3
# A kubelet takes up to two minutes for these; here they are only long enough to be noticed.
SECRET_SECONDS = 6
RESTART_SECONDS = 3
# A container runtime always sets HOME. All pods share this machine, so they get a longer election timeout.
IMAGE_VARIABLES = {
    "PATH": "/chorus:/usr/bin:/bin", "HOME": "/", "DOTNET_ROOT": "/dotnet", "DOTNET_EnableDiagnostics": "0",
    "CHORUS_ELECTION": "2000"}
# A kubelet does not verify the certificate of a pod either.
PROBE_TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
PROBE_TLS.check_hostname = False
PROBE_TLS.verify_mode = ssl.CERT_NONE


class Api:
    def __init__(self, url: str, certificate: str, token: str) -> None:
        self.url, self.token = url, token
        self.tls = ssl.create_default_context(cafile=certificate)

    def call(self, method: str, path: str, body: Json | None = None) -> Json:
        """Returns an empty object if the subject is gone, or has been replaced."""
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        request = urllib.request.Request(
            f"{self.url}/api/v1/{path}", None if body is None else json.dumps(body).encode(),
            {"Authorization": f"Bearer {self.token}", "Content-Type": kind}, method=method)
        try:
            with urllib.request.urlopen(request, context=self.tls) as response:
                answer: Json = json.load(response)
                return answer
        except urllib.error.HTTPError as error:
            reason = error.read().decode()
            if error.code in (404, 409) or "metadata.uid" in reason:
                return {}
            raise RuntimeError(f"{method} {path}: {reason}") from error


def expand(text: str, variables: dict[str, str]) -> str:
    return re.sub(r"\$\$|\$\((\w+)\)", lambda m: variables.get(m[1], m[0]) if m[1] else "$", text)


class Pod(threading.Thread):
    """One pod with one container and perhaps an init container, from its binding to its deletion."""

    def __init__(self, api: Api, pod: Json, number: int) -> None:
        super().__init__(daemon=True)
        self.api, self.number = api, number
        self.latest: Json | None = pod
        self.meta, self.spec = pod["metadata"], pod["spec"]
        [self.container] = self.spec["containers"]
        self.address = f"10.0.0.{number}"
        self.space = f"namespaces/{self.meta['namespace']}"
        self.path = f"{self.space}/pods/{self.meta['name']}"
        self.folder = HERE / "pods" / self.meta["name"]
        self.user = self.spec["securityContext"]["runAsUser"]
        self.restarts = 0
        self.uninitialized: list[Json] = list(self.spec.get("initContainers", []))
        self.reported: Json = {}

    def run(self) -> None:
        self.folder.mkdir(parents=True, exist_ok=True)
        self.api.call("POST", f"{self.path}/binding", {
            "metadata": {"name": self.meta["name"], "uid": self.meta["uid"]}, "target": {"name": "machine"}})
        subprocess.run([SCRIPTS / "add-host", str(self.number)], check=True)
        has_ended = False
        while self.is_wanted():
            if not has_ended:
                has_ended = self.attempt()
            time.sleep(POLL_SECONDS)
        subprocess.run(["ip", "link", "delete", f"host{self.number}"], check=True)
        self.api.call("DELETE", self.path, {"gracePeriodSeconds": 0, "preconditions": {"uid": self.meta["uid"]}})

    def is_wanted(self) -> bool:
        latest = self.latest
        return latest is not None and "deletionTimestamp" not in latest["metadata"]

    def attempt(self) -> bool:
        """Runs the container once, if it can start. Returns whether the pod has ended for good."""
        container = self.uninitialized[0] if self.uninitialized else self.container
        image = HERE / "images" / container["image"].replace(":", "_")
        mounts = self.mounts(container) if image.exists() else None
        if mounts is None:
            self.report("Pending", {"waiting": {"reason": "ContainerCreating" if image.exists() else "ImagePullBackOff"}})
            return False
        process = self.start_container(container, [f"{image}:/chorus:ro", *mounts])
        if self.uninitialized:
            self.initialize(process)
            return False
        (self.folder / "pid").write_text(str(process.pid))
        self.event(f"started {container['image']}:")
        code = self.watch(process)
        self.event(f"ended with {code}:")
        if self.spec["restartPolicy"] == "Never":
            self.report("Failed" if code else "Succeeded", {"terminated": {"exitCode": code}})
            return True
        if self.is_wanted():
            self.restarts += 1
            self.report("Running", {"waiting": {"reason": "CrashLoopBackOff"}})
            time.sleep(RESTART_SECONDS)
        return False

    def initialize(self, process: subprocess.Popen[bytes]) -> None:
        if process.wait() == 0:
            self.uninitialized.pop(0)
            return
        self.restarts += 1
        self.report("Pending", {"waiting": {"reason": "CrashLoopBackOff"}})
        time.sleep(RESTART_SECONDS)

    def start_container(self, container: Json, mounts: list[str]) -> subprocess.Popen[bytes]:
        variables = dict(IMAGE_VARIABLES)
        for source in container.get("envFrom", []):
            secret = self.api.call("GET", f"{self.space}/secrets/{source['secretRef']['name']}")
            variables |= {name: base64.b64decode(value).decode() for name, value in secret.get("data", {}).items()}
        for variable in container.get("env", []):
            field = variable.get("valueFrom", {}).get("fieldRef", {}).get("fieldPath")
            variables[variable["name"]] = (
                self.meta[field.removeprefix("metadata.")] if field else expand(variable["value"], variables))
        command = [expand(word, variables) for word in container["command"] + container.get("args", [])]
        system = ["/usr:/usr:ro", "/etc:/etc:ro", f"{(HERE / 'dotnet').resolve()}:/dotnet:ro"]
        with open(self.folder / "log", "ab") as log:
            return subprocess.Popen(
                ["ip", "netns", "exec", f"host{self.number}", str(SCRIPTS / "run-container"), str(HERE / "root"),
                 str(self.user), "/data", *system, *mounts, "--", *(f"{k}={v}" for k, v in variables.items()), *command],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def watch(self, process: subprocess.Popen[bytes]) -> int:
        synced = time.monotonic()
        while process.poll() is None and self.is_wanted():
            self.report("Running", {"running": {}}, self.passes("livenessProbe") and self.passes("readinessProbe"))
            if time.monotonic() - synced > SECRET_SECONDS:
                self.mounts(self.container)
                synced = time.monotonic()
            time.sleep(POLL_SECONDS)
        if process.poll() is None and self.latest is not None:
            self.event("stopping")
            if hook := self.container.get("lifecycle", {}).get("preStop"):
                subprocess.run(hook["exec"]["command"], check=True)
            process.send_signal(signal.SIGTERM)
            deadline = time.monotonic() + self.spec["terminationGracePeriodSeconds"]
            while process.poll() is None and time.monotonic() < deadline:
                time.sleep(POLL_SECONDS)
        process.kill()
        return process.wait()

    def passes(self, probe: str) -> bool:
        if probe not in self.container:
            return True
        get = self.container[probe]["httpGet"]
        [port] = [one["containerPort"] for one in self.container["ports"] if one["name"] == get["port"]]
        connection = (http.client.HTTPSConnection(self.address, port, timeout=5, context=PROBE_TLS)
                      if get["scheme"] == "HTTPS" else http.client.HTTPConnection(self.address, port, timeout=5))
        try:
            connection.request("GET", get["path"])
            return connection.getresponse().status == 200
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()

    def mounts(self, container: Json) -> list[str] | None:
        """Makes or updates the volumes; None while one of them is missing."""
        folders: dict[str, Path] = {}
        for volume in self.spec["volumes"]:
            name = f"{self.meta['uid']}-{volume['name']}"
            if "persistentVolumeClaim" in volume:
                claim = volume["persistentVolumeClaim"]["claimName"]
                name = self.api.call("GET", f"{self.space}/persistentvolumeclaims/{claim}").get("metadata", {}).get("uid")
                if name is None:
                    return None
            folder = folders[volume["name"]] = HERE / "volumes" / name
            folder.mkdir(parents=True, exist_ok=True)
            os.chown(folder, 0, self.spec["securityContext"]["fsGroup"])
            folder.chmod(0o2775)
            if "secret" in volume and not self.write_secret(volume["secret"], folder):
                return None
        targets = {one["mountPath"]: one for one in container["volumeMounts"]}
        for target in targets:
            if outer := targets.get(str(Path(target).parent)):
                (folders[outer["name"]] / Path(target).name).mkdir(exist_ok=True)
        return [f"{folders[one['name']]}:{target}:{'ro' if one.get('readOnly') else 'rw'}"
                for target, one in sorted(targets.items())]

    def write_secret(self, source: Json, folder: Path) -> bool:
        secret = self.api.call("GET", f"{self.space}/secrets/{source['secretName']}")
        data = secret.get("data", {})
        items = source.get("items", [{"key": key, "path": key} for key in data])
        files = {item["path"]: base64.b64decode(data[item["key"]]) for item in items if item["key"] in data}
        for name, content in files.items():
            new = folder / "..new"
            new.write_bytes(content)
            new.chmod(source["defaultMode"])
            new.rename(folder / name)
        for old in folder.iterdir():
            if old.is_file() and old.name not in files:
                old.unlink()
        return bool(secret or source.get("optional"))

    def report(self, phase: str, state: Json, is_ready: bool = False) -> None:
        status: Json = {
            "phase": phase,
            "podIP": self.address,
            "podIPs": [{"ip": self.address}],
            "conditions": [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": "2020-01-01T00:00:00Z"}],
            "containerStatuses": [{
                "name": self.container["name"], "image": self.container["image"], "imageID": "", "state": state,
                "ready": is_ready, "restartCount": self.restarts}],
        }
        if self.uninitialized:
            own = status["containerStatuses"][0]
            status["initContainerStatuses"] = [own | {key: self.uninitialized[0][key] for key in ("name", "image")}]
            own["state"] = {"waiting": {"reason": "PodInitializing"}}
        else:
            status["initContainerStatuses"] = None
        if status != self.reported:
            if is_ready:
                self.event("ready")
            self.api.call("PATCH", f"{self.path}/status", {"metadata": {"uid": self.meta["uid"]}, "status": status})
            self.reported = status

    def event(self, what: str) -> None:
        os.write(sys.stdout.fileno(), f"{what} {self.meta['name']}\n".encode())

    def names(self, services: list[Json]) -> list[str]:
        """Its names in the headless Services that select it, also without the namespace."""
        names = []
        for service in services:
            name, spec = service["metadata"]["name"], service["spec"]
            if (spec["clusterIP"] == "None" and spec.get("publishNotReadyAddresses")
                    and service["metadata"]["namespace"] == self.meta["namespace"]
                    and spec["selector"].items() <= self.meta["labels"].items()):
                names += [name] + ([f"{self.spec['hostname']}.{name}"] if self.spec.get("subdomain") == name else [])
        return names + [f"{name}.{self.meta['namespace']}.svc" for name in names]


def main() -> None:
    api = Api(sys.argv[1], sys.argv[2], Path(sys.argv[3]).read_text().strip())
    # Each pod gets another address, as in a real cluster.
    numbers = itertools.count(1)
    pods: dict[str, Pod] = {}
    while True:
        listed = {pod["metadata"]["uid"]: pod for pod in api.call("GET", "pods")["items"]}
        new = [Pod(api, pod, next(numbers)) for uid, pod in listed.items() if uid not in pods]
        pods |= {pod.meta["uid"]: pod for pod in new}
        for uid, pod in pods.items():
            pod.latest = listed.get(uid)
        services = api.call("GET", "services")["items"]
        hosts = "127.0.0.1 localhost\n" + "".join(
            f"{pods[uid].address} {name}\n" for uid in listed for name in pods[uid].names(services))
        # The file is mounted, so it cannot be replaced.
        with open(HERE / "hosts", "r+") as file:
            if file.read() != hosts:
                file.seek(0)
                file.write(hosts)
                file.truncate()
        for pod in new:
            pod.start()
        time.sleep(POLL_SECONDS)


if __name__ == "__main__":
    main()
