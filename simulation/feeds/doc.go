// Package feeds holds the tests of feeds on a real cluster, with OpenSSH's server of SFTP and one of
// S3: make test-servers runs them, and make bench-feed measures.
package feeds
