"""`join_uri`, with the cases that all languages share."""

import json

import pytest
from conftest import ROOT

from baokit import BaokitError, join_uri

CASES = json.loads((ROOT / "tests" / "vectors" / "uri_join.json").read_bytes())["cases"]


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["about"])
def test_join_uri_matches_the_vector(case: dict[str, str]) -> None:
    arguments = (case["folder"], case["name"], case.get("key"))
    if "canonical" in case:
        assert join_uri(*arguments) == case["canonical"]
        return
    with pytest.raises(BaokitError) as caught:
        join_uri(*arguments)
    assert caught.value.code == case["code"]
