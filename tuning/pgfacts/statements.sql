-- Returns the statements with the highest total time. Older versions of pg_stat_statements do not track JIT time.
-- $1 is the maximum number of statements. $2 is xpd's admin role, which is excluded because users cannot change its statements.
-- Only queries and DML are read, because PostgreSQL removes their constants. PostgreSQL stores utility statements
-- verbatim, such as ALTER ROLE with its password.
WITH most AS (
	SELECT * FROM {schema}.pg_stat_statements
	WHERE userid IS DISTINCT FROM (SELECT oid FROM pg_roles WHERE rolname = $2)
		AND query ~* $re$^([\s(]|--[^\n]*\n|/\*([^*]|\*+[^*/])*\*+/)*(select|insert|update|delete|merge|with|table|values)\M$re$
	ORDER BY total_exec_time + total_plan_time DESC LIMIT $1
)
SELECT coalesce(json_agg(s), '[]') FROM (
SELECT coalesce(d.datname, '') AS database, left(regexp_replace(s.query, '\s+', ' ', 'g'), 500) AS text, s.calls, s.total_exec_time AS total,
	s.mean_exec_time AS mean, s.stddev_exec_time AS deviation, s.max_exec_time AS longest, s.rows,
	s.temp_blks_written * current_setting('block_size')::bigint AS temp,
	(SELECT coalesce(sum(value::float8), 0) FROM jsonb_each_text(to_jsonb(s)) WHERE key LIKE 'jit\_%\_time') AS compiling,
	s.plans, s.total_plan_time AS planning, extract(epoch FROM now() - i.stats_reset) AS since
FROM most s CROSS JOIN {schema}.pg_stat_statements_info i LEFT JOIN pg_database d ON d.oid = s.dbid
) s
