"""The example's settings, with a database role of its own."""

import os

from mysite.settings import *  # noqa: F403
from mysite.settings import DATABASES

DATABASES["default"]["CREDENTIAL"] = os.environ["POOL_URI"]
