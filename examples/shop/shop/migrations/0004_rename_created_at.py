"""Renames a column that the trigger reads. PostgreSQL has parsed the body of version_of_order, so the function follows the rename."""

from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [("shop", "0003_track_orders")]
    operations = [migrations.RenameField("Order", "created_at", "placed_at")]
