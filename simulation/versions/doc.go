// Package versions tests clusters with the PostgreSQL versions of other Debian releases, in root file systems that
// scripts/in-debian.sh creates and caches. make test-debians runs the tests.
package versions
