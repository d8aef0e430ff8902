// Package recommendcmd implements the xpd commands for recommendations: model and recommend.
package recommendcmd
