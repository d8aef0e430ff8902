// Package flagcmd implements xpd flag, which manages feature flags, and xpd change-request, which reviews changes that
// need approval.
package flagcmd
