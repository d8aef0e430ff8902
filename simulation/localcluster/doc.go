// Package localcluster runs a whole cluster on this machine. Each node is an xpd process with its own PostgreSQL
// server, on loopback and under one directory. The package also injects faults, such as kill -9 and graceful stops.
//
// The processes and their data are real, so reopening a directory resumes its cluster. Stop ends every process in the
// directory. If this process dies, its xpd processes receive SIGTERM.
//
// A secured cluster keeps its own CA, certificates and tokens in its directory. Client and Env provide the credentials.
package localcluster
