"""Keys of 23 bytes and values of 100, which follow from their numbers."""


def key(number: int) -> str:
    """Multiplying by a prime keeps the keys from arriving in their order."""
    return f"user/{number * 2_147_483_647 % 1_000_000_007:010}/profile"


def value(number: int) -> str:
    return f'{{"id":{number:10},"name":"Ann Example","mail":"ann{number % 10**7:07}@example.org","plan":"free","seen":20260101}}'


def entry(number: int, more: str = "") -> str:
    """A line for `Client import` or `publish -json`, with some more fields."""
    escaped = value(number).replace('"', '\\"')
    return f'{{"key":"{key(number)}","value":"{escaped}"{more}}}'


def keyed(number: int) -> str:
    return f"{key(number)}\t{value(number)}"


def redis_set(number: int) -> str:
    words = "SET", key(number), value(number)
    return f"*{len(words)}\r\n" + "\n".join(f"${len(word)}\r\n{word}\r" for word in words)
