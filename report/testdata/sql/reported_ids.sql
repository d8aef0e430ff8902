SELECT unit_key::text AS holder, reported_key::text AS reported FROM exposure WHERE run_id = $1 AND reported_key IS NOT NULL;
