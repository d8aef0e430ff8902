// Package endpoints tests and benchmarks the primary, standby and pooled endpoints on real clusters, with pgx, psycopg
// and JDBC. XPD_PGBOUNCER selects another PgBouncer than the installed one. The package contains only tests.
package endpoints
