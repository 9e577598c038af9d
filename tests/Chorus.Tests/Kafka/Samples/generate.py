"""Writes a sample request and response for each version in KafkaApi.cs, encoded from Kafka's message definitions.

usage: python3 generate.py KAFKA_CHECKOUT [REQUEST...]

The samples come from Kafka's commit 1eb7644349c, since Kafka 4 has removed the oldest versions. For a newer version,
name its request and use a newer checkout; the samples of versions that this lacks are kept. Each line of a sample file
has the fields of one message, and its body in hex. KafkaSampleTests reads them.
"""

import json
import re
import struct
import sys
import zlib
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Field = dict[str, Any]

HERE = Path(__file__).resolve().parent
APIS = HERE.parents[3] / "Common/Kafka/Wire/KafkaApi.cs"
DEFINITIONS = "clients/src/main/resources/common/message"
INTEGERS = {"int8": ">b", "int16": ">h", "int32": ">i", "int64": ">q"}

# No definition uses this tag, so readers must skip it.
UNKNOWN_TAG = 99

# The fields of responses that Chorus always writes with one value, by their name or as Api.Field.
CONSTANTS: dict[str, Any] = {
    "ThrottleTimeMs": 0,
    "Produce.RecordErrors": [],
    "Fetch.SessionId": 0,
    "Fetch.AbortedTransactions": [],
    "Fetch.PreferredReadReplica": -1,
    "DescribeConfigs.IsDefault": True,
    "DescribeConfigs.Synonyms": [],
    "DescribeConfigs.ConfigType": 0,
    "DescribeConfigs.Documentation": None,
}

# Older versions have one element of what later became a list. The samples name their fields as in that list.
LISTS = {
    "FindCoordinatorResponse": ("Coordinators", ["ErrorCode", "ErrorMessage", "NodeId", "Host", "Port"]),
    "LeaveGroupRequest": ("Members", ["MemberId"]),
    "OffsetFetchRequest": ("Groups", ["GroupId", "Topics"]),
    "OffsetFetchResponse": ("Groups", ["Topics", "ErrorCode"]),
}


def covers(versions: str, version: int) -> bool:
    """Whether a range in Kafka's notation (none, 3, 3-5 or 3+) has a version."""
    if versions == "none":
        return False
    if versions.endswith("+"):
        return version >= int(versions[:-1])
    first, _, last = versions.partition("-")
    return int(first) <= version <= int(last or first)


def varint(number: int) -> bytes:
    if number < 0x80:
        return bytes([number])
    return bytes([number & 0x7F | 0x80]) + varint(number >> 7)


@dataclass
class Sample:
    """One message in one version. With `has_nulls`, it has null wherever it may, and the opposite booleans."""

    definition: Field
    version: int
    has_nulls: bool = False
    booleans: int = 0

    def line(self) -> str:
        fields = self.invent_struct(self.definition["fields"], self.definition["name"])
        body = self.encode_struct(self.definition["fields"], fields)
        named = self.in_newest_shape(fields)
        entry = {"type": self.definition["type"], "version": self.version, "fields": named, "hex": body.hex()}
        return json.dumps(entry, separators=(",", ":"))

    def in_newest_shape(self, fields: dict[str, Any]) -> dict[str, Any]:
        """The fields that Chorus' records have. Its readers skip all tagged ones."""
        tagged = [field["name"] for field in self.definition["fields"] if "tag" in field]
        fields = {name[0].upper() + name[1:]: value for name, value in fields.items() if name not in tagged}
        list_name, members = LISTS.get(self.definition["name"], ("", []))
        if list_name and list_name not in fields:
            fields[list_name] = [{name: fields.pop(name) for name in members if name in fields}]
        if "Key" in fields:
            fields["CoordinatorKeys"] = [fields.pop("Key")]
        if "TopicNames" in fields:
            fields["Topics"] = [{"Name": name} for name in fields.pop("TopicNames")]
        return fields

    @property
    def is_request(self) -> bool:
        return bool(self.definition["type"] == "request")

    @property
    def is_flexible(self) -> bool:
        return covers(self.definition["flexibleVersions"], self.version)

    def present(self, fields: list[Field]) -> list[Field]:
        """The fields of this version. Chorus writes no tagged fields."""
        return [
            field
            for field in fields
            if covers(field["versions"], self.version) and (self.is_request or "tag" not in field)
        ]

    def invent_struct(self, fields: list[Field], path: str) -> dict[str, Any]:
        return {field["name"]: self.invent_field(field, f"{path}.{field['name']}") for field in self.present(fields)}

    def invent_field(self, field: Field, path: str) -> Any:
        api = self.definition["name"].removesuffix("Response")
        for name in f"{api}.{field['name']}", field["name"]:
            if not self.is_request and name in CONSTANTS:
                return CONSTANTS[name]
        if path == "FetchResponse.ErrorCode":
            return 0
        is_nullable = covers(field.get("nullableVersions", "none"), self.version)
        if self.has_nulls and is_nullable and (self.is_request or field["type"] in ("string", "Assignment")):
            return None
        if not field["type"].startswith("[]"):
            return self.invent(field["type"], field, path)
        count = 1 if "[" in path and "fields" in field else 2
        return [self.invent(field["type"][2:], field, f"{path}[{index}]") for index in range(count)]

    def invent(self, kind: str, field: Field, path: str) -> Any:
        """A value that follows from the field's path, so that a new version changes no other sample."""
        number = zlib.crc32(path.encode())
        if kind == "bool":
            self.booleans += 1
            return (self.booleans + self.version + self.has_nulls) % 2 == 1
        if kind in INTEGERS:
            shorter = {"int8": 2 + number % 125, "int16": 256 + number % 32000, "int32": number >> 1}
            return shorter.get(kind, number << 9)
        if kind == "string":
            return f"{number:08x}"[:5]
        if kind in ("bytes", "records"):
            return f"{number:08x}"
        if kind == "uuid":
            return "".join(f"{zlib.crc32(f'{path}{part}'.encode()):08x}" for part in range(4))
        return self.invent_struct(field["fields"], path)

    def encode_struct(self, fields: list[Field], values: dict[str, Any]) -> bytes:
        body = b""
        tagged = {UNKNOWN_TAG: b"?"} if self.is_request and self.has_nulls else {}
        for field in self.present(fields):
            encoded = self.encode(field["type"], field, values[field["name"]])
            if "tag" in field:
                tagged[int(field["tag"])] = encoded
            else:
                body += encoded
        if not self.is_flexible:
            return body
        tags = [varint(tag) + varint(len(value)) + value for tag, value in sorted(tagged.items())]
        return body + varint(len(tags)) + b"".join(tags)

    def encode(self, kind: str, field: Field, value: Any) -> bytes:
        if kind.startswith("[]"):
            return self.length(">i", value) + b"".join(self.encode(kind[2:], field, one) for one in value or [])
        if kind == "bool":
            return bytes([value])
        if kind in INTEGERS:
            return struct.pack(INTEGERS[kind], value)
        if kind == "uuid":
            return bytes.fromhex(value)
        if kind == "string":
            text = None if value is None else value.encode()
            return self.length(">h", text) + (text or b"")
        if kind in ("bytes", "records"):
            data = None if value is None else bytes.fromhex(value)
            return self.length(">i", data) + (data or b"")
        if value is None:
            return b"\xff"
        is_nullable = not field["type"].startswith("[]") and covers(field.get("nullableVersions", "none"), self.version)
        return (b"\x01" if is_nullable else b"") + self.encode_struct(field["fields"], value)

    def length(self, layout: str, value: Any) -> bytes:
        count = -1 if value is None else len(value)
        return varint(count + 1) if self.is_flexible else struct.pack(layout, count)


def resolve(fields: list[Field], common: dict[str, list[Field]]) -> None:
    """Gives each field whose type is one of the definition's common structures the fields of that."""
    for field in fields:
        if shared := common.get(field["type"].removeprefix("[]")):
            field["fields"] = shared
        resolve(field.get("fields", []), common)


def read_definition(checkout: Path, name: str) -> Field:
    text = (checkout / DEFINITIONS / f"{name}.json").read_text()
    definition: Field = json.loads(re.sub(r"(?m)^\s*//.*$", "", text))
    resolve(definition["fields"], {one["name"]: one["fields"] for one in definition.get("commonStructs", [])})
    return definition


def lines_of(request: Field, response: Field, version: int, stored: list[str]) -> list[str]:
    if not covers(request["validVersions"], version):
        kept = [line for line in stored if json.loads(line)["version"] == version]
        return kept or sys.exit(f"this checkout has no version {version} of {request['name']}")
    samples = [Sample(message, version, has_nulls) for message in (request, response) for has_nulls in (False, True)]
    return list(dict.fromkeys(sample.line() for sample in samples))


def main() -> None:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    checkout = Path(sys.argv[1])
    for name, oldest, newest in re.findall(r"nameof\((\w+)\),\s+(\d+), (\d+),", APIS.read_text()):
        if sys.argv[2:] and name not in sys.argv[2:]:
            continue
        file = HERE / f"{name}.jsonl"
        stored = file.read_text().splitlines() if file.exists() else []
        request = read_definition(checkout, f"{name}Request")
        response = read_definition(checkout, f"{name}Response")
        versions = range(int(oldest), int(newest) + 1)
        lines = [line for version in versions for line in lines_of(request, response, version, stored)]
        file.write_text("\n".join(lines) + "\n")


if __name__ == "__main__":
    main()
