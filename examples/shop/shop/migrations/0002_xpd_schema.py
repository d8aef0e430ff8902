"""Creates the schema xpd in test databases. On the cluster, pgctl apply manages the schema, and this migration does nothing.

xpd.sql is the output of the command xpd sql.
"""

from pathlib import Path

from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [("shop", "0001_initial")]
    operations = [migrations.RunSQL(Path(__file__).with_name("xpd.sql").read_text(), migrations.RunSQL.noop)]
