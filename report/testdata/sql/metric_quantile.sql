-- $3 = -1m0s, $5 = rounds
SELECT count(*), percentile_cont($2::float8) WITHIN GROUP (ORDER BY value::float8) FROM (SELECT unit_key, value FROM (
    SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AS acted, false AS cancelled, value::text::numeric AS value,
      exposed, greatest(exposed, occurred_at) AS entered
    FROM (
      SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < since THEN 'before'
        WHEN occurred_at >= till THEN 'outside' ELSE 'counts' END AS fate
      FROM (
        SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $3::interval AS since,
          'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($4::timestamptz, 'infinity') AS late, e.value
        FROM assignment a
        JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
        JOIN event e ON e.unit_key = a.unit_key
        WHERE a.run_id = $1 AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict WHERE run_id = $1) AND e.type = $5::text) seen
    ) judged) act
  WHERE fate = 'counts' AND value IS NOT NULL AND treatment = $6::smallint) v;

-- $3 = -1m0s, $5 = rounds
SELECT count(*), sum(below), sum(below * below), sum(below * of), sum(of), sum(of * of) FROM (
  SELECT count(*) AS of, count(*) FILTER (WHERE value::float8 <= $2::float8) AS below
  FROM (SELECT unit_key, value FROM (
      SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AS acted, false AS cancelled, value::text::numeric AS value,
        exposed, greatest(exposed, occurred_at) AS entered
      FROM (
        SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < since THEN 'before'
          WHEN occurred_at >= till THEN 'outside' ELSE 'counts' END AS fate
        FROM (
          SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $3::interval AS since,
            'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($4::timestamptz, 'infinity') AS late, e.value
          FROM assignment a
          JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
          JOIN event e ON e.unit_key = a.unit_key
          WHERE a.run_id = $1 AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict WHERE run_id = $1) AND e.type = $5::text) seen
      ) judged) act
    WHERE fate = 'counts' AND value IS NOT NULL AND treatment = $6::smallint) v GROUP BY unit_key
) unit;

-- $4 = -1m0s, $6 = rounds
SELECT percentile_disc($2::float8) WITHIN GROUP (ORDER BY value::float8),
  percentile_disc($3::float8) WITHIN GROUP (ORDER BY value::float8) FROM (SELECT unit_key, value FROM (
    SELECT unit_key, treatment, NULL::text AS currency, fate, fate = 'counts' AS acted, false AS cancelled, value::text::numeric AS value,
      exposed, greatest(exposed, occurred_at) AS entered
    FROM (
      SELECT *, CASE WHEN late THEN 'after' WHEN occurred_at < since THEN 'before'
        WHEN occurred_at >= till THEN 'outside' ELSE 'counts' END AS fate
      FROM (
        SELECT a.unit_key, a.treatment, greatest(x.exposed_at, a.assigned_at) AS exposed, greatest(x.exposed_at, a.assigned_at) + $4::interval AS since,
          'infinity'::timestamptz AS till, e.occurred_at, e.occurred_at > coalesce($5::timestamptz, 'infinity') AS late, e.value
        FROM assignment a
        JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
        JOIN event e ON e.unit_key = a.unit_key
        WHERE a.run_id = $1 AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict WHERE run_id = $1) AND e.type = $6::text) seen
    ) judged) act
  WHERE fate = 'counts' AND value IS NOT NULL AND treatment = $7::smallint) v;
