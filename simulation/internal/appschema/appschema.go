// Package appschema holds the schema and rows of a sample application, for tests of backups and
// major upgrades. The schema has partitions, stored generated columns, tables without a key, foreign
// keys, serial keys, large objects, materialized views and extensions. It is valid on PostgreSQL 15,
// 17 and 18, and its owner is not a superuser.
//
// As a superuser, run [CreateRoleSQL] and [CreateDatabaseSQL] as separate statements. Then connect to
// [Database] and run [SchemaSQL]. The other statements also run in [Database], as a superuser or as [Owner].
package appschema

import _ "embed"

// Database, Owner and Password identify the application's database and the role that owns it.
const (
	Database = "app"
	Owner    = "app_owner"
	Password = "app-password"
)

// CreateRoleSQL and CreateDatabaseSQL create the owner and the empty database.
const (
	CreateRoleSQL     = `CREATE ROLE ` + Owner + ` LOGIN CREATEDB PASSWORD '` + Password + `'`
	CreateDatabaseSQL = `CREATE DATABASE ` + Database + ` OWNER ` + Owner
)

// SchemaSQL creates the objects and their first rows as [Owner]. It has several statements.
//
//go:embed schema.sql
var SchemaSQL string

// WriteSQL inserts, updates and deletes rows in every kind of table, and refreshes the materialized
// view. It has several statements and changes no large object. Each run changes the checksum.
//
//go:embed write.sql
var WriteSQL string

// ChecksumSQL is one query that returns one text value, with the row count and an MD5 hash for each
// table, for the materialized view and for the large objects. The value is the same on every
// PostgreSQL version. It leaves out sequences, which skip values after a change of primary.
//
//go:embed checksum.sql
var ChecksumSQL string
