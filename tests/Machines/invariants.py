"""The invariants of docs/design/launch.md. The fifth, that advice works, is checked where a step is taken."""

import json
import re
import ssl
import urllib.error
import urllib.request
from pathlib import Path

from machines import Violation, wait_until

SECRETS = ("etc/chorus-*/**/*.key_secret", "etc/chorus-*/**/*.pem")


def secrets_on(machines):
    return {machine: machine.files(*SECRETS) for machine in machines}


def settings_of(world, *folders):
    """All that a refused command must leave as it is."""
    patterns = ("etc/chorus-*/**/*", "etc/systemd/system/chorus*", "etc/systemd/system/chorus*/*")
    files = [path for folder in folders for path in Path(folder).rglob("*") if path.is_file()]
    kept = {path: path.read_bytes() for path in files if not path.name.startswith("plan")}
    return kept, [machine.files(*patterns) for machine in world.machines]


def public_key_in(text):
    return re.search(r'public-key = "(.*)"', text)[1]


def secrets_stay_at_home(world, before):
    for machine, files in secrets_on(world.machines).items():
        new = {content: path for path, content in files.items() if content not in before[machine].values()}
        for cluster in world.clusters:
            recording = cluster.recording
            has_recording = recording and recording.machine is machine and machine in recording.owner.machines
            if machine in cluster.machines or has_recording:
                continue
            for secret in [*Path(cluster.name).glob("keys/*.key_secret"), *Path(cluster.name).glob("tls/*.pem")]:
                if path := new.get(secret.read_bytes()):
                    raise Violation(f"secrets stay at home: {machine.name} has got {secret} as /{path}")


def http_status(address, token, authority=None, path="topic/orders"):
    """The status of a read, or why there is none."""
    context = ssl.create_default_context(cafile=authority)
    if authority is None:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    request = urllib.request.Request(f"https://{address}/{path}", headers={"Authorization": f"Bearer {token}"})
    try:
        with urllib.request.urlopen(request, context=context, timeout=20) as response:
            return response.status
    except urllib.error.HTTPError as error:
        return error.code
    except OSError as error:
        return error


def access_ends(cluster):
    for address in cluster.http_addresses():
        for token in cluster.revoked[-2:]:
            status = http_status(address, token)
            if isinstance(status, int) and status != 401:
                raise Violation(f"access ends: {address} answers a revoked token of {cluster.name} with {status}")
    if not cluster.is_pushed:
        return
    for machine in cluster.machines:
        for path, content in machine.files("etc/chorus-launch/keys/trusted/*.key").items():
            if former := cluster.left_keys.get(public_key_in(content.decode())):
                raise Violation(f"access ends: /{path} on {machine.name} still admits {former}")


def find_loss(world, cluster):
    options = ["-keyring", cluster.application, "-timeout", "20"]
    reads = "".join(f"get {key}\n" for key in cluster.values)
    found = world.ask("repl", *options, text=reads)
    if found.output.split() != list(cluster.values.values()):
        return f"nothing is lost: {cluster.name} has {found.text!r} instead of {list(cluster.values.values())}"
    first = cluster.oldest if cluster.is_recorded else cluster.trimmed
    found = world.ask("subscribe", "orders", "-from", first, "-stop-at-end", *options)
    if found.code != 0 or found.output.split() != [f"m{offset}" for offset in range(first, cluster.published)]:
        return f"nothing is lost: {cluster.name} has {found.text!r} from {first} to {cluster.published}"
    return None


def find_untruth(world, cluster):
    listed = world.ask("members", "list", *cluster.keyring, "-timeout", "10")
    voters = sorted(line.split()[0] for line in listed.output.splitlines() if " voter " in line)
    if voters != sorted(cluster.nodes):
        return f"success is true: {cluster.name} should have the voters {cluster.nodes}, but has: {listed.text}"
    if not cluster.is_whole or (cluster.recording and not cluster.is_recorded):
        return None
    token = Path(cluster.application, "token").read_text().strip()
    for address in cluster.http_addresses():
        if (status := http_status(address, token, f"{cluster.application}/ca.crt")) != 200:
            return f"success is true: the application of {cluster.name} gets '{status}' at {address}"
    if findings := findings_of(world, cluster):
        return f"success is true: {cluster.name} works, but doctor finds {findings}"
    return None


def find_silence(world, cluster):
    lacks_logger = cluster.recording and cluster.recording.is_member and not cluster.is_recorded
    is_impaired = lacks_logger or not cluster.is_whole
    if is_impaired and not findings_of(world, cluster):
        return f"success is true: a server or a recording of {cluster.name} is down, but doctor finds nothing"
    return None


def findings_of(world, cluster):
    report = world.ask("doctor", *cluster.keyring, "-timeout", "10", "-o", "json")
    try:
        findings = json.loads(report.output)["findings"]
    except (ValueError, KeyError):
        return [report.text]
    if cluster.has_outlived_recording:
        # These calls are reported for an hour after the last one.
        findings = [one for one in findings if one["code"] != "other_cluster_calls"]
    # Notices follow from the small size of these clusters.
    return [f"{one['code']}: {one['message']}" for one in findings if one["severity"] != "notice"]


def check(world, secrets_before):
    secrets_stay_at_home(world, secrets_before)
    for cluster in world.living:
        if cluster.has_majority:
            wait_until(
                lambda one=cluster: find_loss(world, one) or find_untruth(world, one) or find_silence(world, one)
            )
        access_ends(cluster)
