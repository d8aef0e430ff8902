// Package backups tests backups and restores through pgctl, with real clusters, pgBackRest and an S3 server. make
// test-servers runs the tests.
package backups
