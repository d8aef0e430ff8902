SELECT date_bin('1 hour', greatest(a.exposed_at, a.assigned_at), 'epoch') AS hour, count(*) AS units
FROM (
  SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
  FROM assignment a
  LEFT JOIN exposure x ON x.unit_key = a.unit_key AND x.run_id = $1
  WHERE a.run_id = $1) a WHERE a.exposed_at IS NOT NULL AND a.unit_key NOT IN (SELECT unit_key FROM exclusion) AND a.unit_key NOT IN (SELECT unit_key FROM assignment_conflict c WHERE run_id = $1) AND greatest(a.exposed_at, a.assigned_at) > '-infinity' AND greatest(a.exposed_at, a.assigned_at) < 'infinity'
GROUP BY 1
ORDER BY 1;
