import random


class Rotation:
    """Which server is in use."""

    def __init__(self, urls: list[str]) -> None:
        self.urls = urls
        self._current = random.randrange(len(urls))

    def url(self) -> str:
        return self.urls[self._current]

    def prefer(self, urls: list[str]) -> None:
        if self.url() not in urls:
            self._current = self.urls.index(random.choice(urls))

    def leave(self, url: str) -> None:
        number = self.urls.index(url)
        # Another request may have left this server already.
        if number == self._current:
            self._current = (number + 1) % len(self.urls)
