// Package lake tests the Parquet sink with a real S3 server. It reads the files with DuckDB and Arrow from Debian
// testing, using the SQL in docs/data/sinks.md. make test-debians runs the tests.
package lake
