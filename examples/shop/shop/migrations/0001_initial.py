from django.conf import settings
from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True
    dependencies = [migrations.swappable_dependency(settings.AUTH_USER_MODEL)]
    operations = [
        migrations.CreateModel("Order", [
            ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
            ("customer", models.ForeignKey(settings.AUTH_USER_MODEL, on_delete=models.PROTECT, related_name="orders")),
            ("created_at", models.DateTimeField(auto_now_add=True)),
            ("total", models.DecimalField(max_digits=10, decimal_places=2)),
            ("currency", models.CharField(max_length=3, default="EUR")),
        ]),
        migrations.CreateModel("Item", [
            ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
            ("order", models.ForeignKey("shop.Order", on_delete=models.CASCADE, related_name="items")),
            ("name", models.CharField(max_length=100)),
            ("price", models.DecimalField(max_digits=10, decimal_places=2)),
            ("is_refunded", models.BooleanField(default=False)),
        ], options={"ordering": ["id"]}),
    ]
