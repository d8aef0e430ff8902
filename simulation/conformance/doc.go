// Package conformance runs the same scenarios against the Go, Python and Node.js SDKs on a real cluster and an edge,
// and runs the examples of the SDKs' documentation. It contains only tests.
//
// A driver executes commands with one SDK. The Go driver is part of the test. The drivers in testdata are processes that
// read one JSON command per line and write one JSON result per line.
package conformance
