// Package generated tests that clients which third-party tools generate from /openapi.json work with a cluster. The
// client programs are a separate module in testdata, which keeps their dependencies out of xpd. make test-servers runs
// the tests.
package generated
