package pgconf

import (
	"path"
	"slices"
	"strings"
)

// extensionDefaults returns the defaults that preloaded extensions need on a server that xpd manages.
//
// By default, pg_cron runs a job in a session that it opens on localhost without a password. xpd's servers listen only on the
// node's address and require passwords, and their socket is in another directory than an adopted server's jobs name. Background
// workers need no connection. The default does not apply if cron.host names a place where a connection can succeed.
func (n Node) extensionDefaults() map[string]string {
	isCron := func(library string) bool {
		return strings.TrimSuffix(path.Base(strings.Trim(library, ` "`)), ".so") == "pg_cron"
	}
	host := n.Settings["cron.host"]
	isLocal := slices.Contains([]string{"", "localhost", "127.0.0.1", "::1"}, host) || path.IsAbs(host) && path.Clean(host) != n.SocketDir
	if !isLocal || !slices.ContainsFunc(strings.Split(n.Settings["shared_preload_libraries"], ","), isCron) {
		return nil
	}
	return map[string]string{"cron.use_background_workers": "on"}
}
