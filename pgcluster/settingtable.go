package pgcluster

import (
	"strconv"
	"time"
)

// settings is the table of all PostgreSQL settings that xpd manages, sorted by name. Adding or changing a setting needs
// only an edit to this table.
//
// Default is xpd's default, and BuiltIn is PostgreSQL's. Session, Admin and Receiver are the values pinned in xpd's own
// sessions, superuser sessions and replication connections. Least, Not, OneOf, Min, Max and Bounded (not negative) restrict
// what operators may choose, for the reason Why, and Guarded makes xpd revert ALTER SYSTEM. AdoptIf decides whether xpd
// keeps the value of an existing server that it takes over. StandbyNeeds is the pg_controldata label of a setting that must
// be at least as high on a standby as on the primary.
//
// The directives include, include_dir and include_if_exists are not settings. They are listed because they load another
// file, which could set anything.
var settings = []Setting{ //nolint:gochecknoglobals // a constant table
	{Name: "bytea_output", Session: new("hex")},
	{Name: "checkpoint_timeout", Default: "5min"},
	{Name: "client_encoding", Session: new("UTF8")},
	{Name: "client_min_messages", Session: new("warning")}, // a warning is the only sign that a commit did not wait for its standbys
	{Name: "config_file", Owner: OwnedByAgent},
	{Name: "data_directory", Owner: OwnedByAgent},
	{Name: "data_sync_retry", Owner: OwnedByAgent},
	{Name: "datestyle", Session: new("ISO, MDY")},
	{Name: "default_transaction_deferrable", Session: new("off")},
	{Name: "default_transaction_isolation", Session: new("read committed")}, // a hot standby rejects serializable, and a promotion runs many queries on it
	{Name: "default_transaction_read_only", Owner: OwnedByAgent, Session: new("off")},
	{Name: "event_triggers", Since: 17, Admin: new("off")}, // a login trigger would run as the superuser, or lock the superuser out
	{Name: "exit_on_error", Session: new("off")},
	{Name: "external_pid_file", Owner: OwnedByAgent},
	{Name: "extra_float_digits", Session: new("1")},
	{Name: "fsync", Owner: OwnedByAgent},
	{Name: "full_page_writes", Owner: OwnedByAgent, Default: "on"},
	{Name: "hba_file", Owner: OwnedByAgent},
	{Name: "hot_standby", Owner: OwnedByAgent, Default: "on"},
	{Name: "hot_standby_feedback", Default: "off"},
	{Name: "ident_file", Owner: OwnedByAgent},
	{Name: "idle_in_transaction_session_timeout", Session: new("0")},
	{Name: "idle_replication_slot_timeout", Since: 18, Owner: OwnedByAgent, Default: "0"}, // slots must survive for absent standbys and for the next epoch
	{Name: "idle_session_timeout", Session: new("0"), Receiver: new("0")},
	{Name: "include", Owner: OwnedByAgent},
	{Name: "include_dir", Owner: OwnedByAgent},
	{Name: "include_if_exists", Owner: OwnedByAgent},
	{Name: "intervalstyle", Session: new("postgres")},
	{Name: "jit", Default: "off"},                                             // compilation takes longer than any statement of a request
	{Name: "lc_messages", Owner: OwnedByAgent, Default: "C", Admin: new("C")}, // xpd parses the warnings of a new primary's first commit
	{Name: "listen_addresses", Owner: OwnedByAgent},
	{Name: "local_preload_libraries", Session: new(""), Receiver: new("")},
	{Name: "lock_timeout", Session: new("0")},
	{Name: "log_destination", Owner: OwnedByAgent, Default: "stderr"},
	{Name: "log_line_prefix", Default: "%m [%p] %b %q%u@%d/%a "},
	{Name: "log_min_messages", Not: "panic", Why: "xpd reads a standby's log to detect that the standby needs a rewind or a clone"},
	{Name: "logging_collector", Owner: OwnedByAgent, Default: "off"},
	{Name: "max_connections", Default: "200", StandbyNeeds: "max_connections setting"}, // adoption adds the connections that xpd needs
	{Name: "max_locks_per_transaction", BuiltIn: "64", StandbyNeeds: "max_locks_per_xact setting"},
	{Name: "max_prepared_transactions", BuiltIn: "0", StandbyNeeds: "max_prepared_xacts setting"},
	{Name: "max_replication_slots", Default: "32", Least: 16, AdoptIf: atLeast(32)}, // the slots of a new epoch coexist with the slots that they are copied from
	{
		Name: "max_slot_wal_keep_size", Bounded: true, AdoptIf: never,
		Why: "a disconnected standby would fill the disk of the primary with WAL",
	},
	{Name: "max_wal_senders", Default: "16", Least: 8, AdoptIf: atLeast(16), StandbyNeeds: "max_wal_senders setting"}, // standbys and clones
	{Name: "max_worker_processes", BuiltIn: "8", StandbyNeeds: "max_worker_processes setting"},
	{Name: "port", Owner: OwnedByAgent},
	{Name: "primary_conninfo", Owner: OwnedByAgent},
	{Name: "primary_slot_name", Owner: OwnedByAgent},
	{Name: "promote_trigger_file", Until: 16, Owner: OwnedByAgent},
	{Name: "recovery_target", Owner: OwnedByAgent},
	{Name: "recovery_target_action", Owner: OwnedByAgent},
	{Name: "recovery_target_inclusive", Owner: OwnedByAgent},
	{Name: "recovery_target_lsn", Owner: OwnedByAgent},
	{Name: "recovery_target_name", Owner: OwnedByAgent},
	{Name: "recovery_target_time", Owner: OwnedByAgent},
	{Name: "recovery_target_timeline", Owner: OwnedByAgent, Default: "latest"},
	{Name: "recovery_target_xid", Owner: OwnedByAgent},
	{Name: "restart_after_crash", Owner: OwnedByAgent, Default: "off"},
	{Name: "restore_command", Owner: OwnedByAgent},
	{Name: "role", Session: new("none")},
	{Name: "row_security", Session: new("on")},
	{Name: "search_path", Session: new(`"$user", public`), Admin: new("pg_catalog")}, // a superuser must not call user-defined functions that shadow built-in functions
	{Name: "session_preload_libraries", Admin: new("")},
	{Name: "session_replication_role", Owner: OwnedByAgent, Admin: new("origin")},
	{Name: "shared_buffers", Default: "128MB"},
	{Name: "ssl", Owner: OwnedByAgentWithTLS, Default: "on"},
	{Name: "ssl_ca_file", Owner: OwnedByAgentWithTLS},
	{Name: "ssl_cert_file", Owner: OwnedByAgentWithTLS},
	{Name: "ssl_crl_dir", Owner: OwnedByAgentWithTLS},
	{Name: "ssl_crl_file", Owner: OwnedByAgentWithTLS},
	{Name: "ssl_key_file", Owner: OwnedByAgentWithTLS},
	{Name: "ssl_max_protocol_version", Owner: OwnedByAgentWithTLS},
	{Name: "ssl_min_protocol_version", Owner: OwnedByAgentWithTLS, Default: "TLSv1.3"},
	{Name: "standard_conforming_strings", Session: new("on")},
	{Name: "statement_timeout", Session: new("0")},
	{Name: "superuser_reserved_connections", Default: "10", Least: 5, AdoptIf: atLeast(5)}, // for the agents' sessions
	{Name: "sync_replication_slots", Since: 17, Owner: OwnedByAgent},
	{Name: "synchronized_standby_slots", Since: 17, Owner: OwnedByAgent},
	{Name: "synchronous_commit", Owner: OwnedByAgent, Default: "on", Session: new("on")},
	{Name: "synchronous_standby_names", Owner: OwnedByAgent},
	{Name: "tcp_keepalives_count", Default: "3", AdoptIf: never}, // xpd detects dead peers with these three keepalive settings
	{Name: "tcp_keepalives_idle", Default: "5", AdoptIf: never},
	{Name: "tcp_keepalives_interval", Default: "2", AdoptIf: never},
	{Name: "timezone", Session: new("UTC")},
	{Name: "transaction_timeout", Since: 17, Session: new("0")},
	{Name: "transform_null_equals", Session: new("off")},
	{Name: "unix_socket_directories", Owner: OwnedByAgent},
	{Name: "unix_socket_permissions", Owner: OwnedByAgent, Default: "0700"},
	{Name: "wal_compression", Default: "on"},
	{Name: "wal_level", Default: "replica", OneOf: []string{"replica", "logical"}, Guarded: true, AdoptIf: isLogical},
	{Name: "wal_log_hints", Owner: OwnedByAgent, Default: "on"}, // pg_rewind needs hint logging if checksums are off
	{
		Name: "wal_receiver_status_interval", Default: "1s", Min: time.Second, Max: 5 * time.Second, Unit: time.Second, Guarded: true, AdoptIf: never,
		Why: "an idle standby reports its WAL position at this interval, and sync set changes and switchovers depend on these reports",
	},
	{
		Name: "wal_receiver_timeout", Default: "2s", Min: time.Second, Max: 2 * time.Second, Unit: time.Millisecond, Guarded: true, AdoptIf: never,
		Why: "a standby requests a keepalive after half of this timeout, and needs the reply to confirm that an idle primary is alive",
	},
	{
		Name: "wal_retrieve_retry_interval", Default: "100ms", Min: time.Millisecond, Max: time.Second, Unit: time.Millisecond, Guarded: true, AdoptIf: never,
		Why: "a standby waits this long before it connects to a new primary, and writes are blocked in the meantime",
	},
	{
		// Unless an operator sets a value, standbys get the Receiver value and external consumers get the Default. Min and Max limit
		// only an operator's value. The Default is longer because a consumer may be silent while it processes a large transaction.
		Name: "wal_sender_timeout", Default: "1min", Receiver: new("4s"), Min: time.Second, Max: 5 * time.Second, Unit: time.Millisecond, Guarded: true, AdoptIf: never,
		Why: "an unreachable standby counts as streaming for this long, and writes wait for that standby",
	},
	{Name: "xpd.copy_logical_slots", OneOf: []string{"on", "off"}}, // read only by xpd; PostgreSQL just stores the value
	{Name: "xpd.synchronous_subscriptions", OneOf: []string{"on", "off"}},
}

// never is a Setting.AdoptIf function that keeps no value of an adopted server. isLogical and atLeast serve the same field.
func never(string) bool { return false }

func isLogical(value string) bool { return value == "logical" }

func atLeast(minimum int) func(string) bool {
	return func(value string) bool {
		n, err := strconv.Atoi(value)
		return err == nil && n >= minimum
	}
}
