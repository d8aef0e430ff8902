package tuning

import "time"

// connectionRules proposes settings for client connections. It omits timeouts such as statement_timeout. xpd overrides these in its
// own sessions, so pg_settings shows xpd the session's value instead of the server's.
func connectionRules(ruleInput) []proposal {
	return []proposal{
		{
			"client_connection_check_interval", duration(5 * time.Second), "p99", //nolint:mnd // the recommended value
			"cancels running statements whose client has disconnected", "PostgreSQL's manual, 20.3", Documented,
		},
	}
}
