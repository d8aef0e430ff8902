// Package watch polls the cluster and updates a view, for pgctl status --watch and pgctl top.
package watch
