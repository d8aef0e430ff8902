"""The Python SDK of xpd, a self-hosted A/B testing service. See docs/sdks/python.md in the xpd repository."""

from ._base_client import Stats
from ._client import AsyncClient, Client
from ._errors import Error, RejectedError, UnavailableError
from ._treatments import Treatment, Treatments
from ._units import Unit, UnitLike, sign_user_token

__all__ = [
    "AsyncClient", "Client", "Error", "RejectedError", "Stats", "Treatment", "Treatments", "UnavailableError", "Unit", "UnitLike",
    "sign_user_token",
]
