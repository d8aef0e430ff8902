// Package sitecmd implements pgctl site, which manages a standby site in another data center.
package sitecmd
