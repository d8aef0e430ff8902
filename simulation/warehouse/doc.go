// Package warehouse contains the tests that need a ClickHouse server: tests of the ClickHouse sink, and of reports that
// are computed in ClickHouse.
package warehouse
