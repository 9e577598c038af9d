"""Stands in, on loopback, for the services that give keys to roles: STS, a container's agent and instance metadata.

    roles.py PORT KEY SECRET TOKEN

It prints a line for each request.
"""

import json
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl

PORT, KEY, SECRET, TOKEN = sys.argv[1:]
EXPIRATION = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 3600))


class Roles(BaseHTTPRequestHandler):
    def send(self, text: str, status: int = 200) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    def do_PUT(self) -> None:
        self.send("session")

    def do_GET(self) -> None:
        key = {"Code": "Success", "AccessKeyId": KEY, "SecretAccessKey": SECRET, "Token": TOKEN, "Expiration": EXPIRATION}
        self.send("logger" if self.path.rstrip("/").endswith("security-credentials") else json.dumps(key))

    def do_POST(self) -> None:
        form = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        if form.get("WebIdentityToken") != "trusted" and "Credential=trusted/" not in self.headers.get("Authorization", ""):
            self.send("<ErrorResponse><Error><Code>AccessDenied</Code><Message>no</Message></Error></ErrorResponse>", 403)
            return
        action = form["Action"]
        self.send(
            f"<{action}Response><{action}Result><Credentials><AccessKeyId>{KEY}</AccessKeyId>"
            f"<SecretAccessKey>{SECRET}</SecretAccessKey><SessionToken>{TOKEN}</SessionToken>"
            f"<Expiration>{EXPIRATION}</Expiration></Credentials>"
            f"<AssumedRoleUser><Arn>{form['RoleArn']}</Arn></AssumedRoleUser></{action}Result></{action}Response>")


if __name__ == "__main__":
    ThreadingHTTPServer(("127.0.0.1", int(PORT)), Roles).serve_forever()
