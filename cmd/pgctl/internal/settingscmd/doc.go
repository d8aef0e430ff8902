// Package settingscmd implements pgctl settings, which shows, compares and changes cluster-wide settings.
package settingscmd
