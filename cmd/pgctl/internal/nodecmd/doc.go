// Package nodecmd implements the pgctl commands that manage nodes: node, restart, maintenance, fence, unfence, reclone
// and release.
package nodecmd
