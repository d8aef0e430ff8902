"""The shop's settings. The defaults suit the cluster of make run."""

import os
import sys
from pathlib import Path

from psycopg2.extensions import parse_dsn

# The example uses the SDK of this checkout. Your application installs the SDK with pip instead.
sys.path.append(str(Path(__file__).resolve().parent.parent / "../../sdk/python"))

# The URLs of the nodes, of the edges, or of a load balancer in front of the edges.
XPD_URLS = os.environ.get("XPD_URLS", "http://localhost:8301,http://localhost:8302,http://localhost:8303")
XPD_TOKEN = os.environ.get("XPD_TOKEN")

# pgctl dsn prints this URL. The URL lists every node, so the driver finds the primary after a failover.
_database = parse_dsn(os.environ.get(
    "DATABASE_URL",
    "postgresql://shop:example@127.0.0.1:5501,127.0.0.1:5502,127.0.0.1:5503/shop?target_session_attrs=read-write&connect_timeout=3",
))
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": _database.pop("dbname"),
        "USER": _database.pop("user", ""),
        "PASSWORD": _database.pop("password", ""),
        "HOST": _database.pop("host", ""),
        "PORT": _database.pop("port", ""),
        "OPTIONS": _database,
    },
}
TEST_RUNNER = "shop.test_runner.PrimaryRunner"
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"

# The session has the visitor ID and the cart. As a cookie, the session needs no database.
SESSION_ENGINE = "django.contrib.sessions.backends.signed_cookies"
SESSION_COOKIE_NAME = "shop_session"
SESSION_COOKIE_AGE = 365 * 24 * 3600  # A visitor must keep the ID for longer than an experiment runs.

SECRET_KEY = os.environ.get("SECRET_KEY", "only for the example on localhost")
DEBUG = os.environ.get("DEBUG", "true") == "true"
ALLOWED_HOSTS = ["localhost", "127.0.0.1"]

INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes", "shop"]
MIDDLEWARE = [
    "django.middleware.security.SecurityMiddleware",
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
]
ROOT_URLCONF = "shop.urls"
TEMPLATES = [{
    "BACKEND": "django.template.backends.django.DjangoTemplates",
    "APP_DIRS": True,
    "OPTIONS": {"context_processors": ["django.template.context_processors.request"]},
}]
LOGIN_URL = "sign_in"
LOGIN_REDIRECT_URL = "cart"
LOGOUT_REDIRECT_URL = "catalogue"
TIME_ZONE = "UTC"
USE_TZ = True

# The SDK raises no errors in a page. It reports outages and lost events to the logger "xpd".
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {"console": {"class": "logging.StreamHandler"}},
    "loggers": {name: {"handlers": ["console"], "level": "WARNING"} for name in ("django", "xpd")},
}
