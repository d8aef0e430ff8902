SELECT rel::text, coalesce(pg_total_relation_size(rel), 0), is_current FROM event_partition ORDER BY is_current, rel::text COLLATE "C";

SELECT (SELECT coalesce(sum(events), 0) FROM moved_month), pg_stat_get_last_analyze_time('event'::regclass) > now() - interval '1 day' IS TRUE;

SELECT coalesce(
    (SELECT 'the table event is part of the publication ' || min(pubname) FROM pg_publication_tables
    WHERE schemaname = current_schema() AND tablename IN (SELECT rel::text FROM event_partition)),
    (SELECT 'the table event has the trigger or foreign key ' || min(coalesce(conname, tgname))
    FROM pg_trigger LEFT JOIN pg_constraint c ON c.oid = tgconstraint
    WHERE tgrelid = 'event'::regclass AND tgfoid::regproc::text NOT IN ('touch', 'log_change', 'send_out', 'redirect_event')),
    '');

SET LOCAL lock_timeout = '20s'; SELECT pg_advisory_xact_lock(7300128432);
SET LOCAL lock_timeout = '3s'; LOCK TABLE ONLY event IN SHARE UPDATE EXCLUSIVE MODE;

SELECT start_event_partition($1) WHERE to_regclass($1) IS NULL;

SET LOCAL synchronous_commit = local; ANALYZE event;

UPDATE event_retention SET months = $1, deleted_before = '', waiting_for = '', revision = revision + 1;

SELECT months, deleted_before, waiting_for, (
  SELECT coalesce(
      (SELECT 'the table event is part of the publication ' || min(pubname) FROM pg_publication_tables
      WHERE schemaname = current_schema() AND tablename IN (SELECT rel::text FROM event_partition)),
      (SELECT 'the table event has the trigger or foreign key ' || min(coalesce(conname, tgname))
      FROM pg_trigger LEFT JOIN pg_constraint c ON c.oid = tgconstraint
      WHERE tgrelid = 'event'::regclass AND tgfoid::regproc::text NOT IN ('touch', 'log_change', 'send_out', 'redirect_event')),
      '')) FROM event_retention;

SELECT months, deleted_before, waiting_for, revision FROM event_retention;

SELECT EXISTS (SELECT FROM ONLY event_2026_01);

SELECT to_regclass($1) IS NOT NULL;

INSERT INTO change_log (source, inserted, keys) VALUES ('d', false, int8send($1::text::regclass::oid::bigint));

  LOCK TABLE ONLY event_2026_01 IN SHARE UPDATE EXCLUSIVE MODE; SET LOCAL lock_timeout = '100ms'; DROP TABLE event_2026_01;

UPDATE event_retention SET deleted_before = $1 WHERE months = $2 AND revision = $3;
