#!/usr/bin/env python3
"""The server of a web application whose users each see their own notifications. docs/subscriptions.md explains it.

It serves one page, and signs tickets. The messages go from Chorus straight to the browser.
Needs PyJWT: apt-get install python3-jwt python3-cryptography, or pip install 'pyjwt[crypto]'.
"""
import argparse
import json
import random
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import jwt


def ticket_for(user: int) -> str:
    # Servers allow 30 seconds more, so access ends within a minute. A random time spreads the renewals.
    seconds = random.randint(15, 30) if options.ttl is None else options.ttl
    claims = {"aud": "chorus", "exp": int(time.time()) + seconds, "sub": str(user),
              "topic": "inbox", "keys": ["all"], "prefixes": [f"user/{user}/"]}
    return jwt.encode(claims, private_key, algorithm="ES256", headers={"kid": options.signer})


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        url = urlsplit(self.path)
        # Here anybody can claim to be any user. A real application takes the user from its own session.
        user = parse_qs(url.query).get("user", [""])[0]
        if not user.isdecimal():
            self.send_error(404, "Open /?user=7")
        elif url.path == "/ticket" and int(user) in options.removed:
            self.send_error(403)
        elif url.path == "/ticket":
            self.reply("application/json", json.dumps({"ticket": ticket_for(int(user)), "servers": options.servers}).encode())
        else:
            self.reply("text/html; charset=utf-8", Path(__file__).with_name("page.html").read_bytes())

    def reply(self, content_type: str, body: bytes) -> None:
        self.send_response(200)
        self.send_header("Content-Type", content_type)
        self.send_header("Cache-Control", "no-store")
        self.end_headers()
        self.wfile.write(body)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("key", type=Path, help="the file with the private key of the signer")
parser.add_argument("servers", nargs="+", help="the URLs of replicas or Loggers, such as http://localhost:18000")
parser.add_argument("--signer", default="shop", help="its name (default: shop); that of cluster up -secure is app")
parser.add_argument("--port", type=int, default=8080)
parser.add_argument("--ttl", type=int, help="seconds for which a ticket is valid (default: 15 to 30)")
parser.add_argument("--removed", type=int, action="append", default=[], help="a user who gets no more tickets")
options = parser.parse_args()
private_key = options.key.read_text()
server = ThreadingHTTPServer(("127.0.0.1", options.port), Handler)
print(f"open http://localhost:{options.port}/?user=7", flush=True)
server.serve_forever()
