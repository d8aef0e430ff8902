// Package restorecmd implements pgctl restore, which restores a database, tables or the whole cluster to a point in
// time.
package restorecmd
