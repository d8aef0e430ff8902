// Package backupcmd implements pgctl backup, which configures, creates, lists and tests backups.
package backupcmd
