// Package sinkcmd implements xpd sink, which manages the export of data to other systems.
package sinkcmd
