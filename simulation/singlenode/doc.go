// Package singlenode tests single-node mode, growth and shrinking on real processes under load.
package singlenode
