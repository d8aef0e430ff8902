// Package command holds what xpd's commands share: the streams, exit codes, common flags and calls to the cluster's
// API.
package command
