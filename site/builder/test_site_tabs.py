"""Tests the conversion of language tabs."""

import unittest

from site_tabs import END, LANGUAGES, START, convert

BODY = "".join(f"**{label}**\n\ntext\n\n" for label in LANGUAGES)


class Tabs(unittest.TestCase):
    def test_labels_become_tabs(self) -> None:
        lines = [line for line in convert(f"{START}\n\n{BODY}{END}\n").splitlines() if line]
        self.assertEqual(lines, [line for label in LANGUAGES for line in (f"/// tab | {label}", "text", "///")])

    def test_code_and_other_text_are_unchanged(self) -> None:
        text = f"# Title\n\n**Python**\n\n<!-- table: tabs -->\n\n```text\n{START}\n```\n"
        self.assertEqual(convert(text), text)

    def test_malformed_markup_is_an_error(self) -> None:
        cases = {
            f"{START}\n{BODY}": "not closed",
            f"{BODY}{END}": f"expected {START}",
            f"<!--Tabs-->\n{BODY}": f"expected {START}",
            f"{START}\n{BODY}<!-- end tabs -->": f"expected {END}",
            f"{START}\n{START}": f"line 2: .* expected {END}",
            f"{START}\n**Python**\n{END}": "the tabs are",
            f"{START}\n{BODY}**Go**\n{END}": "the tabs are",
            f"{START}\n{BODY}## Title\n{END}": "heading",
            f"{START}\ntext\n{BODY}{END}": "in no tab",
        }
        for text, message in cases.items():
            with self.subTest(text), self.assertRaisesRegex(ValueError, message):
                convert(text)


if __name__ == "__main__":
    unittest.main()
