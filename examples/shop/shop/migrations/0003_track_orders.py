"""Sends every change of an order to xpd, in the transaction that makes the change."""

from django.db import migrations

CREATE_TRIGGER = """
CREATE FUNCTION version_of_order(o shop_order) RETURNS jsonb LANGUAGE sql STABLE
RETURN xpd.order_version(o.id, o.customer_id, o.created_at, xpd.minor_units(o.total, o.currency), o.currency);

CREATE FUNCTION track_order() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  versions jsonb[];
BEGIN
  BEGIN
    versions := ARRAY[public.version_of_order(OLD), public.version_of_order(NEW)];
  EXCEPTION WHEN undefined_function THEN -- A migration has dropped the function. Keep the order, and let xpd warn.
    PERFORM xpd.enqueue('order', '{}', problem => SQLERRM);
  END;
  PERFORM xpd.track_order('user', versions[1], versions[2]);
  RETURN NULL;
END $$;

CREATE TRIGGER track_order AFTER INSERT OR UPDATE OR DELETE ON shop_order FOR EACH ROW EXECUTE FUNCTION track_order();
"""


class Migration(migrations.Migration):
    dependencies = [("shop", "0002_xpd_schema")]
    operations = [migrations.RunSQL(CREATE_TRIGGER, "DROP FUNCTION IF EXISTS track_order, version_of_order CASCADE")]
