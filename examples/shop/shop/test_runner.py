from typing import Any

from django.db import connection
from django.test.runner import DiscoverRunner


class PrimaryRunner(DiscoverRunner):
    """Runs the tests on the primary alone.

    A standby may not have the new test database yet, and libpq does not try the next host after that error.
    """

    def setup_databases(self, **kwargs: Any) -> Any:
        connection.ensure_connection()
        connection.settings_dict.update(HOST=connection.connection.info.host, PORT=connection.connection.info.port)
        connection.close()
        return super().setup_databases(**kwargs)
