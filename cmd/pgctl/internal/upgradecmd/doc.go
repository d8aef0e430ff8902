// Package upgradecmd implements pgctl upgrade, which upgrades PostgreSQL to a newer major version.
package upgradecmd
