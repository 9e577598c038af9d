"""Reads the folder that `Client cluster admit` writes for an application."""

import codecs
import json
import os
import re
import ssl
from pathlib import Path
from typing import NamedTuple

from ._errors import check_type

CURE = "Copy the whole folder that Client cluster admit wrote"

Folder = str | os.PathLike[str]


class Keyring(NamedTuple):
    urls: list[str]
    token: str | None
    tls: ssl.SSLContext | None


def read_keyring(folder: Folder) -> Keyring:
    check_type("folder", folder, str | os.PathLike, "a path")
    root = Path(folder).absolute()
    addresses = root / "addresses.json"
    keyring = Keyring(read_urls(addresses), read_token(root / "token"), read_authority(root / "ca.crt"))
    if keyring.tls and not all(url.strip().startswith("https:") for url in keyring.urls):
        raise ValueError(
            f"{addresses} has an http:// URL, to which the token would be sent unencrypted. "
            "Use https://, or remove ca.crt if the cluster has no TLS"
        )
    return keyring


def read_urls(path: Path) -> list[str]:
    text = read_text(path)
    if text is None:
        raise FileNotFoundError(f"there is no file {path}. {CURE}")
    try:
        addresses = json.loads(text)
    except json.JSONDecodeError as error:
        raise ValueError(f"{path} is not valid JSON, at line {error.lineno}. {CURE}") from None
    urls = addresses.get("http") if isinstance(addresses, dict) else None
    if isinstance(urls, list) and urls and all(re.match(r"\s*https?://", str(url)) for url in urls):
        return urls
    raise ValueError(f'{path} needs a list "http" with the URLs of the HTTP ports, such as "https://alpha:18000"')


def read_token(path: Path) -> str | None:
    token = read_text(path)
    if token is not None and not re.fullmatch("[!-~]+", token.strip()):
        raise ValueError(f"{path} must hold one token and nothing else. {CURE}")
    return token


def read_authority(path: Path) -> ssl.SSLContext | None:
    text = read_text(path)
    if text is None:
        return None
    # The ssl module takes only ASCII, although the comments in a file may have other characters.
    pem = text.encode("ascii", "ignore").decode()
    damaged = ValueError(f"{path} holds no certificate in PEM format. {CURE}")
    # An empty text would select the authorities of the system.
    if not pem:
        raise damaged
    try:
        return ssl.create_default_context(cadata=pem)
    except ssl.SSLError as cause:
        raise damaged from cause


def read_text(path: Path) -> str | None:
    """Reads UTF-8, or the UTF-16 that Windows PowerShell writes. Returns None if the file does not exist."""
    try:
        data = path.read_bytes()
    except FileNotFoundError:
        return None
    text = data.decode("utf-16" if data.startswith(codecs.BOM_UTF16_LE) else "utf-8-sig", "replace")
    return re.sub(r"\r\n?", "\n", text)
