-- $2 = a
INSERT INTO note (experiment_id, id, text, first_day, last_day, author, at)
SELECT $1, $2, $3, nullif($4, '')::date, nullif($5, '')::date, $6, $7
WHERE $8 > (SELECT count(*) FROM note WHERE experiment_id = $1 AND id <> $2)
ON CONFLICT (experiment_id, id) DO UPDATE
SET text = excluded.text, first_day = excluded.first_day, last_day = excluded.last_day, author = excluded.author, at = excluded.at
RETURNING id, text, coalesce(to_char(first_day, 'YYYY-MM-DD'), ''), coalesce(to_char(last_day, 'YYYY-MM-DD'), ''), author, at;

SELECT id, text, coalesce(to_char(first_day, 'YYYY-MM-DD'), ''), coalesce(to_char(last_day, 'YYYY-MM-DD'), ''), author, at FROM note WHERE experiment_id = $1 ORDER BY at DESC, id;

-- $2 = a
DELETE FROM note WHERE experiment_id = $1 AND id = $2;
