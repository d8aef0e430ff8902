// Package clustertext formats the cluster's status, findings, events and sites for the commands that print them.
package clustertext
