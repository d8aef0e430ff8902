"""The HTML element from which the browser SDK reads its options."""

from ._encoding import encode_json

# JSON has these characters only inside strings. Without them, no value can end the element or open a comment.
ESCAPES = {ord(character): f"\\u{ord(character):04x}" for character in "<>&"}


class HTML(str):
    """Text that Django's and Jinja's templates insert without escaping."""

    def __html__(self) -> "HTML":
        return self


def format_options_element(options: object) -> HTML:
    return HTML(f'<script type="application/json" id="xpd">{encode_json(options).decode().translate(ESCAPES)}</script>')
