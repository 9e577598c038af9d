class Refusal(Exception):
    """An error of the interface, with the code that the interface has for it."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code
        self.message = message
