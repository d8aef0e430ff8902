// Package sinks tests all four kinds of sink together on a real cluster. make test-servers runs the tests, make
// demo-pipeline runs a demo, and make bench-pipeline runs the benchmark.
package sinks
