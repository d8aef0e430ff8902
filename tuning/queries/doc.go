// Package queries finds statements that an index or a rewrite would make faster, and reports whether a rewrite changes
// the results.
//
// The package does not parse user SQL, except to replace single conditions. It takes a statement's conditions from the
// query plan, where PostgreSQL prints them in a normalized form. The plan of the rewritten statement then verifies that
// the right text was replaced and that the rewrite helps.
//
// The package is pure: it maps statements, catalogs and plans to findings.
package queries
