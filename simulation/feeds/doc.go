// Package feeds tests feeds (scheduled imports) on a real cluster, with OpenSSH's SFTP server and an S3 server. make test-servers
// runs the tests, and make bench-feed runs the benchmark.
package feeds
