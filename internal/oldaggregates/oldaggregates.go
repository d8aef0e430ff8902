// Package oldaggregates has the statement that removes the incremental aggregates of releases 0.2 to 0.4. The migrations create these tables,
// because older nodes need them during an upgrade. The daemon then drops them, and so does the set-up of a test's database.
package oldaggregates

// DropSQL drops the incremental aggregates and their triggers. Requests queue behind the wait for the last locks, so that wait is
// short. The first lock blocks no request, and its timeout exceeds deadlock_timeout, after which PostgreSQL cancels an autovacuum.
const DropSQL = `
SET LOCAL lock_timeout = '3s';
LOCK TABLE alias, assignment, exposure, assignment_conflict, exclusion, unit_attribute, event, touched, kept_run IN SHARE UPDATE EXCLUSIVE MODE;
DROP TABLE kept_unit, kept_total, kept_count, kept_sum, kept_check, kept_breakdown, kept_place;
SET LOCAL lock_timeout = '50ms';
LOCK TABLE alias, assignment, exposure, assignment_conflict, exclusion, unit_attribute, event IN ACCESS EXCLUSIVE MODE;
DROP FUNCTION touch CASCADE;
DROP TABLE kept_run, touched`
