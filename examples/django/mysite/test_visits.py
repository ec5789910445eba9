"""A test for pytest-django, which runs with `offline_settings`."""

import pytest

from .models import Visit


@pytest.mark.django_db
def test_visit_records_its_time() -> None:
    assert Visit.objects.create().time
