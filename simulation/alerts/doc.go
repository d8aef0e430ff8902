// Package alerts tests the alert rules and dashboards in monitoring/ with Debian's Prometheus and a real cluster. It
// also compares xpd's PostgreSQL metrics with those of Debian's postgres_exporter. The package contains only tests.
package alerts
