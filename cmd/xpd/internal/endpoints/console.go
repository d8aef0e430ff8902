package endpoints

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

const (
	consoleDatabase = "pgbouncer"
	consoleUser     = agent.AdminRole // No client has this name. The password is random, and not that of the role.
	consoleTimeout  = 10 * time.Second

	serverPollInterval = 2 * time.Millisecond
	loginTimeout       = 250 * time.Millisecond // for logins to PostgreSQL that are in progress at a pause or reload

	waitSeconds      = 60 // how long a client waits for a server connection
	shortWaitSeconds = 1  // the same, while PostgreSQL refuses the connection
)

// consoleRow is a row of a SHOW command, by column name. The columns differ between versions of PgBouncer.
type consoleRow map[string]string

// number returns the value of a numeric column, or 0 if the row has no such column.
func (r consoleRow) number(column string) int {
	n, _ := strconv.Atoi(r[column])
	return n
}

func (b *pgbouncer) connectConsole(ctx context.Context) (*pgconn.PgConn, error) {
	conf, err := pgconn.ParseConfig("sslmode=disable target_session_attrs=any")
	if err != nil {
		return nil, err
	}
	conf.Host, conf.Port, conf.Fallbacks = b.options.Dir, uint16(b.port), nil //nolint:gosec // Config.check bounds the port
	conf.Database, conf.User, conf.Password, conf.RuntimeParams = consoleDatabase, consoleUser, b.password, nil
	return pgconn.ConnectConfig(ctx, conf)
}

// runCommands runs commands on the admin console, and returns the rows of the last command. It ignores the cancellation
// of ctx, because a cancel request would make PgBouncer resume.
func (b *pgbouncer) runCommands(ctx context.Context, commands ...string) (rows []consoleRow, err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), consoleTimeout)
	defer cancel()
	for _, command := range commands {
		results, err := b.console.Exec(ctx, command).ReadAll()
		if err != nil {
			return nil, fmt.Errorf("PgBouncer command %s: %w", command, err)
		}
		rows = nil
		for _, result := range results {
			for _, values := range result.Rows {
				row := consoleRow{}
				for i, field := range result.FieldDescriptions {
					row[field.Name] = string(values[i])
				}
				rows = append(rows, row)
			}
		}
	}
	return rows, nil
}

// awaitServers waits until no server connection has the state, and returns those that remain after the timeout.
func (b *pgbouncer) awaitServers(ctx context.Context, state string, timeout time.Duration) (remaining []consoleRow, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_ = poll.Until(ctx, serverPollInterval, func(ctx context.Context) (bool, error) { // The timeout is not an error.
		remaining, err = b.runCommands(ctx, "SHOW SERVERS")
		remaining = slices.DeleteFunc(remaining, func(server consoleRow) bool { return server["state"] != state })
		return len(remaining) == 0, err
	})
	return remaining, err
}

// finishLogins keeps the pools from growing until a reload or allowGrowth, and waits for the logins to PostgreSQL that
// are in progress. A pause, reload or reconnect would interrupt such a login. PgBouncer would count that as a failure of
// the server, and disconnect the pool's clients until the next login succeeds.
func (b *pgbouncer) finishLogins(ctx context.Context, timeout time.Duration) error {
	if _, err := b.runCommands(ctx, "SET default_pool_size = 1"); err != nil {
		return err
	}
	_, err := b.awaitServers(ctx, "new", timeout)
	return err
}

// allowGrowth undoes finishLogins.
func (b *pgbouncer) allowGrowth(ctx context.Context) error {
	_, err := b.runCommands(ctx, fmt.Sprint("SET default_pool_size = ", b.loaded.limits.largestPool))
	return err
}

// pause makes clients wait for a server connection. Running transactions and sessions continue.
func (b *pgbouncer) pause(ctx context.Context, loginWait time.Duration) error {
	if b.paused {
		return nil
	}
	if err := errors.Join(b.setShortWait(ctx, false), b.finishLogins(ctx, loginWait)); err != nil {
		return err
	}
	// The signal has the effect of PAUSE, which would block the console until the last transaction has ended.
	if err := b.process.Signal(syscall.SIGUSR1); err != nil {
		return fmt.Errorf("pause PgBouncer: %w", err)
	}
	b.paused = true
	// PgBouncer handles the signal in the current or the next iteration of its event loop.
	_, err := b.runCommands(ctx, "SHOW VERSION", "SHOW VERSION")
	return err
}

// dropServers pauses PgBouncer and closes the server connections that are still in use after the timeout, together
// with their clients. Before version 1.24, PgBouncer can only disconnect all clients of a database.
func (b *pgbouncer) dropServers(ctx context.Context, timeout time.Duration) error {
	if err := b.pause(ctx, 0); err != nil {
		return err
	}
	servers, err := b.awaitServers(ctx, "active", timeout)
	if err != nil {
		return err
	}
	if b.program.killsSingleClients() {
		return b.killClientsOf(ctx, servers)
	}
	databases := map[string]bool{}
	for _, server := range servers {
		databases[server["database"]] = true
	}
	if len(databases) == 0 {
		return nil
	}
	// KILL is refused during a pause, and leaves its database paused.
	commands := []string{"RESUME"}
	for name := range databases {
		if commands = append(commands, "KILL "+quoteName(name)); !b.pausedDatabases[name] {
			commands = append(commands, "RESUME "+quoteName(name))
		}
	}
	b.paused = false
	if _, err := b.runCommands(ctx, commands...); err != nil {
		return err
	}
	return b.pause(ctx, 0)
}

// killClientsOf disconnects the clients that use the server connections, which closes those connections too.
func (b *pgbouncer) killClientsOf(ctx context.Context, servers []consoleRow) error {
	if len(servers) == 0 {
		return nil
	}
	clients, err := b.runCommands(ctx, "SHOW CLIENTS")
	if err != nil {
		return err
	}
	for _, client := range clients {
		if !slices.ContainsFunc(servers, func(server consoleRow) bool { return server["ptr"] == client["link"] }) {
			continue
		}
		_, err := b.runCommands(ctx, "KILL_CLIENT "+client["id"])
		if _, gone := errors.AsType[*pgconn.PgError](err); err != nil && !gone {
			return err
		}
	}
	return nil
}

// serve loads the settings if necessary, reconnects the pools of the outdated databases, and ends a pause.
func (b *pgbouncer) serve(ctx context.Context, s settings, outdated []string) error {
	if b.paused || b.loaded != s {
		if err := b.reload(ctx, s); err != nil {
			return err
		}
	}
	if err := b.reconnect(ctx, outdated); err != nil || !b.paused {
		return err
	}
	b.paused = false
	_, err := b.runCommands(ctx, "RESUME")
	return err
}

func (b *pgbouncer) reload(ctx context.Context, s settings) error {
	if err := b.writeFiles(s); err != nil {
		return fmt.Errorf("write PgBouncer's configuration: %w", err)
	}
	if err := b.finishLogins(ctx, loginTimeout); err != nil {
		return err
	}
	b.loaded, b.shortWait = s, false
	_, err := b.runCommands(ctx, "RELOAD")
	return err
}

// reconnect makes PgBouncer replace the server connections to the databases once their clients have released them.
// PgBouncer also forgets the parameters that it reports to new clients, so the next client waits for a real login.
func (b *pgbouncer) reconnect(ctx context.Context, databases []string) error {
	if len(databases) == 0 {
		return nil
	}
	if err := b.finishLogins(ctx, loginTimeout); err != nil {
		return err
	}
	var commands []string
	for _, name := range databases {
		if !isQuotable(name) {
			commands = []string{"RECONNECT"}
			break
		}
		commands = append(commands, "RECONNECT "+quoteName(name))
	}
	if _, err := b.runCommands(ctx, commands...); err != nil {
		return err
	}
	return b.allowGrowth(ctx)
}

// setShortWait selects how long clients wait for a server connection.
func (b *pgbouncer) setShortWait(ctx context.Context, short bool) error {
	if short == b.shortWait {
		return nil
	}
	seconds := waitSeconds
	if b.shortWait = short; short {
		seconds = shortWaitSeconds
	}
	_, err := b.runCommands(ctx, fmt.Sprint("SET query_wait_timeout = ", seconds))
	return err
}

// setPausedDatabases pauses the pools of the databases, and resumes all other pools.
func (b *pgbouncer) setPausedDatabases(ctx context.Context, databases []string) error {
	for name := range b.pausedDatabases {
		if !slices.Contains(databases, name) {
			delete(b.pausedDatabases, name)
			if _, err := b.runCommands(ctx, "RESUME "+quoteName(name)); err != nil {
				return err
			}
		}
	}
	for _, name := range databases {
		if !b.pausedDatabases[name] {
			if err := b.pauseDatabase(ctx, name); err != nil {
				return fmt.Errorf("pause the database %s: %w", name, err)
			}
			b.pausedDatabases[name] = true
		}
	}
	return nil
}

// pauseDatabase uses a console session of its own, because PAUSE responds only after the last transaction has ended.
// The pause outlasts that session.
func (b *pgbouncer) pauseDatabase(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, consoleTimeout)
	defer cancel()
	session, err := b.connectConsole(ctx)
	if err != nil {
		return err
	}
	defer session.Close(ctx)
	if err := b.finishLogins(ctx, loginTimeout); err != nil {
		return err
	}
	session.Frontend().Send(&pgproto3.Query{String: "PAUSE " + quoteName(name)})
	if err := session.Frontend().Flush(); err != nil {
		return err
	}
	err = poll.Until(ctx, serverPollInterval, func(ctx context.Context) (bool, error) {
		// SHOW DATABASES omits a database without connections, but then PAUSE responds immediately.
		response := make([]byte, 1)
		_ = session.Conn().SetReadDeadline(time.Now().Add(serverPollInterval))   // The read fails too after an error.
		if n, _ := session.Conn().Read(response); n == 1 && response[0] == 'C' { // CommandComplete
			return true, nil
		}
		rows, err := b.runCommands(ctx, "SHOW DATABASES")
		return slices.ContainsFunc(rows, func(row consoleRow) bool { return row["name"] == name && row.number("paused") == 1 }), err
	})
	if err != nil {
		return err
	}
	return b.allowGrowth(ctx)
}
