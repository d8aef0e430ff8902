"""Settings of a minimal Django project. The port comes from PGPORT."""

import multiprocessing

# The parallel tests of Django 5.2 hang with forkserver, which is the default of Python 3.14.
multiprocessing.set_start_method("fork", force=True)

SECRET_KEY = "test"
INSTALLED_APPS = ["django.contrib.contenttypes", "shop"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
USE_TZ = True
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "HOST": "127.0.0.1",
        "NAME": "shop",
        "USER": "shop",
        "PASSWORD": "p",
    }
}
