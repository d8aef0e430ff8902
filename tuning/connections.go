package tuning

import "time"

// Timeouts of sessions are not among these: xpd's own begin with none, and see nothing else.
func connections(subject) []proposal {
	return []proposal{
		{
			"client_connection_check_interval", duration(5 * time.Second), "p99", //nolint:mnd // the rule itself
			"statements of clients that are gone are cancelled", "PostgreSQL's manual, 20.3", Documented,
		},
	}
}
