"""An hvac adapter. One extra argument gives every hvac call failover, safe retries and consistent reads.

    import hvac
    from baokit.hvac import Adapter

    client = hvac.Client(url="https://openbao-1:8200,https://openbao-2:8200", token=…, adapter=Adapter)

hvac still builds the requests and parses the responses, so results and exceptions are unchanged. Only the transport is
replaced, by `Client.send`.

To log in and renew with baokit, pass `client=baokit.Client.from_env()` instead of a URL, and `token=CLIENT_TOKEN`.

For libraries that create their own `hvac.Client`, call `install()` first.

For traces and metrics, pass `on_client=baokit.opentelemetry.instrument` to `hvac.Client` or to `install`.
"""

import copy
import functools
import inspect
import io
import os
import re
from collections.abc import Callable, Iterable, Mapping
from typing import Any, cast
from urllib.parse import parse_qsl, urlsplit

import hvac.adapters
import hvac.exceptions
import requests
from hvac.constants.client import DEFAULT_URL
from requests.adapters import BaseAdapter, HTTPAdapter
from requests.structures import CaseInsensitiveDict
from requests.utils import get_encoding_from_headers, select_proxy

from . import BaokitError, Client
from ._frames import clears_frames
from ._hvac_login import CLIENT_TOKEN, DEFAULT_CERTS, DEFAULT_TIMEOUT, has_nodes, settings_for, without_placeholder
from ._hvac_tls import Cert, Tls, Verify, check_certificate, check_mounted, is_path

__all__ = ["CLIENT_TOKEN", "Adapter", "RawAdapter", "install"]

# Headers that aren't forwarded, because baokit's transport sets them itself.
_CONNECTION_HEADERS = {"accept-encoding", "connection", "content-length", "host", "transfer-encoding"}
_TOKEN_ADVICE = "a token has only visible ASCII characters; remove line breaks, spaces and other characters from it"
_SHARED_TOKEN = "hvac can't revoke the baokit client's token, which would end its leases: use the client's revoke_on_close"
_ERRORS = {"DEADLINE_EXCEEDED": requests.Timeout, "TLS_FAILED": requests.exceptions.SSLError}


class RawAdapter(hvac.adapters.RawAdapter):  # type: ignore[misc]
    """Replaces `hvac.adapters.RawAdapter`: calls return a `requests.Response`.

    `on_client` is called with each baokit `Client` that the adapter creates, before its first request.

    With `client`, requests use that client's nodes and connections, and its login if hvac's token is `CLIENT_TOKEN`.
    hvac then has no token unless you pass or assign one. A `token=` that equals `VAULT_TOKEN` or `~/.vault-token` is ignored.
    """

    # The defaults for an adapter that was pickled without them.
    _on_client: Callable[[Client], object] | None = None
    _client: Client | None = None
    token: str | None
    """The token that hvac sends with each request."""

    @clears_frames
    def __init__(
        self,
        base_uri: str = DEFAULT_URL,
        token: str | None = None,
        cert: Cert = None,
        verify: Verify = True,
        *args: object,
        on_client: Callable[[Client], object] | None = None,
        client: Client | None = None,
        **kwargs: object,
    ) -> None:
        _check_on_client(on_client)
        if client is not None:
            base_uri, token = settings_for(client, base_uri, token, cert=cert, verify=verify, proxies=kwargs.get("proxies"))
        self._client = client
        self._on_client = on_client
        super().__init__(base_uri, token, cert, verify, *args, **kwargs)
        # Restore the CA path: hvac overrides it with a session's default, verify=True, which trusts the system's CAs.
        if verify and is_path(verify) and self._kwargs["verify"] is True:
            # take_raft_snapshot() reads the session's setting.
            self._kwargs["verify"] = self._session.verify = verify

    @clears_frames
    def __setstate__(self, state: dict[str, Any]) -> None:
        self.__dict__.update(state)
        # Reattach the transport, because pickling a session drops attributes that requests doesn't define.
        self._attach(self._session)

    @property
    def session(self) -> requests.Session:
        """The session that hvac uses. It shares the headers, hooks and cookies of the session that was passed in."""
        return self._session

    @session.setter
    def session(self, session: requests.Session) -> None:
        transport = session.adapters.get("")
        # from_adapter() passes another adapter's session. In that case, keep the application's original session.
        self._original: requests.Session = transport.adapter._original if isinstance(transport, _Transport) else session
        if isinstance(transport, _Transport):
            self._on_client = self._on_client or transport.adapter._on_client
            self._client = self._client or transport.adapter._client
        self._attach(session)

    def _attach(self, session: requests.Session) -> None:
        # Copy the session, because the application may also use it for other servers.
        self._session = copy.copy(session)
        self._session.adapters = {"": _Transport(self)}
        self._session.prepare_request = self._prepare

    @clears_frames
    def _prepare(self, request: requests.Request) -> requests.PreparedRequest:
        # Keep only the first node: take_raft_snapshot() uses hvac's own adapter, whose URL starts with the node list.
        nodes = self.base_uri.strip("/")
        if request.url.startswith(f"{nodes}/"):
            request.url = self.urljoin(self.base_uri) + request.url.removeprefix(nodes)
        token = request.headers.get("X-Vault-Token")
        # Reject leading whitespace and line breaks before requests does, because its error message quotes the token.
        if isinstance(token, str | bytes) and re.search(r"^\s|[\r\n]", _text(token)):
            raise requests.exceptions.InvalidHeader(f"Invalid header value in X-Vault-Token: {_TOKEN_ADVICE}")
        return type(self._session).prepare_request(self._session, request)

    def _given_client(self) -> Client | None:
        # hvac's `url` may have changed, and the client's token must not reach other servers.
        return self._client if self._client and has_nodes(self._client, self.base_uri) else None

    @clears_frames
    def login(self, url: str, use_token: bool = True, **kwargs: object) -> object:
        """Logs in without the baokit client's token, so that it doesn't depend on that client's credential."""
        # The transport ignores VAULT_CLIENT_CERT, and can't tell it from a `cert_pem` that names the same file.
        if given := self._given_client():
            check_certificate(given, cast("Cert", kwargs.get("cert")))
        if self.token != CLIENT_TOKEN or "auth/token/" in url:
            return super().login(url, use_token, **kwargs)
        anonymous = copy.copy(self)
        anonymous.token = None
        response = anonymous.login(url, use_token, **kwargs)
        self.token = anonymous.token if use_token else self.token
        return response

    def urljoin(self, *parts: object) -> str:
        """Joins URL parts. If there are several nodes, the first one serves as the base URL."""
        if parts[0] == self.base_uri:
            parts = (self.base_uri.split(",")[0], *parts[1:])
        return str(super().urljoin(*parts))


class Adapter(RawAdapter, hvac.adapters.JSONAdapter):  # type: ignore[misc]
    """Replaces `hvac.adapters.JSONAdapter`, hvac's default: calls return the JSON response as a dict."""


def install(*, on_client: Callable[[Client], object] | None = None) -> None:
    """Makes `Adapter` the default of every `hvac.Client` that is created from now on. An explicit `adapter=` still wins.

    `on_client` is passed to each default adapter.
    """
    _check_on_client(on_client)
    init = inspect.unwrap(hvac.Client.__init__)
    names = inspect.getfullargspec(init).args[-len(init.__defaults__) :]
    defaults = list(init.__defaults__)
    defaults[names.index("adapter")] = Adapter if on_client is None else functools.partial(Adapter, on_client=on_client)
    init.__defaults__ = tuple(defaults)


def _check_on_client(on_client: object) -> None:
    if on_client is not None and not callable(on_client):
        raise TypeError(f"on_client must be a function that takes a baokit Client, not {type(on_client).__name__}")


class _RejectedToken(requests.exceptions.InvalidHeader, hvac.exceptions.InvalidRequest):  # type: ignore[misc]
    """The error for a malformed token. It is also an `InvalidRequest`, so that `is_authenticated()` returns False."""

    def __str__(self) -> str:
        return f"invalid header value in X-Vault-Token: {_TOKEN_ADVICE}"


class _Transport(BaseAdapter):  # type: ignore[misc]
    """Sends the requests of a `requests.Session` through a baokit client."""

    def __init__(self, adapter: RawAdapter) -> None:
        super().__init__()
        self.adapter = adapter
        self._client = functools.lru_cache(maxsize=16)(self._create_client)

    def _create_client(self, *settings: Any) -> Client:  # noqa: ANN401 (the arguments of `_client`)
        client = _client(*settings)
        if self.adapter._on_client is not None:
            self.adapter._on_client(client)
        return client

    def __reduce__(self) -> tuple[type[_Transport], tuple[RawAdapter]]:
        # Clients hold connections and can't be pickled. The copy creates its own.
        return _Transport, (self.adapter,)

    @clears_frames
    def send(
        self,
        request: requests.PreparedRequest,
        stream: bool = False,
        timeout: float | tuple[float | None, float | None] | None = None,
        verify: Verify = True,
        cert: Cert = None,
        proxies: Mapping[str, str] | None = None,
    ) -> requests.Response:
        given = self.adapter._given_client()
        uses_login = given is not None and request.headers.get("X-Vault-Token") == CLIENT_TOKEN
        request = without_placeholder(request)
        if _is_mocked():
            return HTTPAdapter().send(request, stream=stream, timeout=timeout, verify=verify, cert=cert, proxies=proxies)
        nodes, original = self.adapter.base_uri, self.adapter._original
        target = urlsplit(request.url)
        path = target.path.removeprefix(urlsplit(nodes.split(",")[0]).path.rstrip("/"))
        for node in nodes.split(","):
            check_mounted(original, node.strip().rstrip("/") + path)
        # `verify` and `cert` may have been set on a session after the hvac client was created.
        if verify is True:
            verify = next((it.verify for it in (self.adapter.session, original) if it.verify and is_path(it.verify)), True)
        tls = Tls.of(verify, cert or original.cert)
        if given and (cert or original.cert) not in DEFAULT_CERTS:
            check_certificate(given, cert or original.cert)
        headers = {name: _text(value) for name, value in request.headers.items() if name.lower() not in _CONNECTION_HEADERS}
        has_token = uses_login or "X-Vault-Token" in request.headers
        if uses_login and path.rstrip("/").endswith("/v1/auth/token/revoke-self"):
            raise hvac.exceptions.InvalidRequest(_SHARED_TOKEN)
        try:
            # Cache by process ID, because the hvac client may be used after a fork.
            client = given or self._client(os.getpid(), nodes, timeout, tls, select_proxy(request.url, proxies))
            reply = client.send(
                request.method,
                path,
                query=dict(parse_qsl(target.query, keep_blank_values=True)),
                headers=headers,
                body=_bytes(request.body),
                token=None if has_token else "",
                checked=False,
                timeout=None if timeout == DEFAULT_TIMEOUT else _seconds(timeout),
            )
        except BaokitError as error:
            if (error.code, error.subject) == ("INVALID_SETTING", "the token"):
                raise _RejectedToken(request=request) from error
            if given and error.code == "AUTHENTICATION_FAILED":
                raise hvac.exceptions.Forbidden(str(error)) from error
            other = requests.RequestException if error.family == "caller" else requests.ConnectionError
            hint = "; with hvac, pass a private CA as verify=" if error.code == "TLS_FAILED" and not given else ""
            raise _ERRORS.get(error.code, other)(f"{error}{hint}", request=request) from error
        if 300 <= reply.status < 400:
            # Raise, or requests would follow the redirect and resend a write that may already have been applied.
            raise requests.ConnectionError("the server redirected to a node that isn't listed in url", request=request)
        response = requests.Response()
        response.status_code = reply.status
        response.headers = CaseInsensitiveDict(reply.headers)
        response.encoding = get_encoding_from_headers(response.headers)
        response.raw = io.BytesIO(reply.expose_bytes())
        response.url, response.request, response.connection = request.url, request, self
        return response

    def close(self) -> None:
        self._client.cache_clear()


def _client(
    _process: int,
    nodes: str,
    timeout: float | tuple[float | None, float | None] | None,
    tls: Tls,
    proxy: str | None,
) -> Client:
    """Creates a client from the settings of one request. It has no token, because each request supplies its own."""
    settings = tls.settings()
    settings["urls"], settings["auth_method"], settings["proxy"] = nodes.split(","), "none", proxy
    settings["timeout"] = _seconds(timeout)
    return Client(**settings)


def _seconds(timeout: float | tuple[float | None, float | None] | None) -> float | None:
    """Converts requests' separate connect and read timeouts to one for the whole call."""
    return sum(limit or 0 for limit in timeout) or None if isinstance(timeout, tuple) else timeout


def _is_mocked() -> bool:
    """Returns `True` if `responses` or `unittest.mock` has replaced requests' transport. Tracing libraries replace it too."""
    return hasattr(HTTPAdapter.send, "assert_called") or getattr(HTTPAdapter.send, "__module__", None) == "responses"


def _text(value: str | bytes) -> str:
    return value.decode("latin-1") if isinstance(value, bytes) else value


def _bytes(body: str | Iterable[bytes] | None) -> bytes | None:
    if body is None or isinstance(body, bytes):
        return body
    return body.encode() if isinstance(body, str) else b"".join(body)
