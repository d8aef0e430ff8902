// Package quickstart tests the tutorial in docs/quickstart.md by running its commands against a real xpd local cluster.
package quickstart
