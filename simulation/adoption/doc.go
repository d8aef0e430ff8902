// Package adoption tests how an application moves into an xpd cluster and out of it: from a single server, from Patroni, and back to
// plain PostgreSQL. It also has the benchmark of the pauses.
package adoption
