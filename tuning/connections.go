package tuning

import "time"

// connectionRules proposes settings for client connections. It omits session timeouts, because xpd's own sessions disable
// them and so cannot read the server's values.
func connectionRules(ruleInput) []proposal {
	return []proposal{
		{
			"client_connection_check_interval", duration(5 * time.Second), "p99", //nolint:mnd // the recommended value
			"cancels running statements whose client has disconnected", "PostgreSQL's manual, 20.3", Documented,
		},
	}
}
