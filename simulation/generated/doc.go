// Package generated has the test that clients which other people's generators make of
// /openapi.json work with a cluster. Their programs are a module of their own in testdata, so that
// xpd does not depend on what they need. make test-servers runs it.
package generated
