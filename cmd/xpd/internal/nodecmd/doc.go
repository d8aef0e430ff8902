// Package nodecmd implements the xpd commands that run or recover a node or an edge: run, edge, health, recover and
// restore. It also has the hidden helper commands that xpd run starts.
package nodecmd
