// Package reportcmd implements the xpd commands for results: report, series, power, holdout, outliers and link.
package reportcmd
