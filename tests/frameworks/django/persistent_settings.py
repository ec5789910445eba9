"""The example's settings, with persistent connections and a query before the fork."""

from mysite.settings import *  # noqa: F403
from mysite.settings import DATABASES, INSTALLED_APPS

DATABASES["default"].update(OPTIONS={}, CONN_MAX_AGE=None)  # type: ignore[call-overload]
INSTALLED_APPS.append("early_query.EarlyQuery")
