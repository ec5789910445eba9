"""The keyword arguments of a client: core's settings, and the functions that only code can supply."""

from collections.abc import Awaitable, Callable, Mapping

from . import _settings

__all__ = ["Settings"]


class Settings(_settings.Settings, total=False):
    """The keyword arguments of a client; docs/settings.md explains each. None means not given."""

    login: Callable[[], tuple[str, Mapping[str, object]] | Awaitable[tuple[str, Mapping[str, object]]]] | None
    """Returns the path and the body of each login, such as `("auth/gcp/login", {"role": "app", "jwt": jwt})`."""
    jwt: _settings.TokenFunction | None
    """Returns the JWT for each login. Requires `auth_role`."""
