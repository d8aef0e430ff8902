"""Settings of a minimal Django project. The port comes from PGPORT."""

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
