package endpoints

import (
	"context"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

const (
	consoleDatabase = "pgbouncer"
	consoleUser     = agent.AdminRole // No client has this name. The password is random, and not that of the role.
	consoleTimeout  = 10 * time.Second

	serverPollInterval = 2 * time.Millisecond
	loginTimeout       = 250 * time.Millisecond // for logins to PostgreSQL that are in progress at a pause or reload
)

// consoleRow is a row of a SHOW command, by column name. The columns differ between versions of PgBouncer.
type consoleRow map[string]string

func (b *pgbouncer) connectConsole(ctx context.Context) error {
	conf, err := pgconn.ParseConfig("sslmode=disable target_session_attrs=any")
	if err != nil {
		return err
	}
	conf.Host, conf.Port, conf.Fallbacks = b.options.Dir, uint16(b.port), nil //nolint:gosec // Config.check bounds the port
	conf.Database, conf.User, conf.Password, conf.RuntimeParams = consoleDatabase, consoleUser, b.password, nil
	b.console, err = pgconn.ConnectConfig(ctx, conf)
	return err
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

// finishLogins keeps the pools from growing until the next reload, and waits for the logins to PostgreSQL that are in
// progress. A pause or reload would interrupt such a login. PgBouncer would count that as a failure of the server, and
// disconnect the pool's clients until the next login succeeds.
func (b *pgbouncer) finishLogins(ctx context.Context, timeout time.Duration) error {
	if _, err := b.runCommands(ctx, "SET default_pool_size = 1"); err != nil {
		return err
	}
	_, err := b.awaitServers(ctx, "new", timeout)
	return err
}

// pause makes clients wait for a server connection. Running transactions and sessions continue.
func (b *pgbouncer) pause(ctx context.Context, loginWait time.Duration) error {
	if b.paused {
		return nil
	}
	if err := b.finishLogins(ctx, loginWait); err != nil {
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

// dropServers pauses PgBouncer and closes the server connections that are still in use after the timeout. PgBouncer can
// do that only for a whole database, together with all clients of that database.
func (b *pgbouncer) dropServers(ctx context.Context, timeout time.Duration) error {
	if err := b.pause(ctx, 0); err != nil {
		return err
	}
	servers, err := b.awaitServers(ctx, "active", timeout)
	if err != nil {
		return err
	}
	databases := map[string]bool{}
	for _, server := range servers {
		databases[quoteName(server["database"])] = true
	}
	if len(databases) == 0 {
		return nil
	}
	// KILL is refused during a pause, and leaves its database paused.
	commands := []string{"RESUME"}
	for name := range databases {
		commands = append(commands, "KILL "+name, "RESUME "+name)
	}
	b.paused = false
	if _, err := b.runCommands(ctx, commands...); err != nil {
		return err
	}
	return b.pause(ctx, 0)
}

// serve loads the settings if necessary, and ends a pause.
func (b *pgbouncer) serve(ctx context.Context, s settings) error {
	if !b.paused && b.loaded == s {
		return nil
	}
	if err := b.writeFiles(s); err != nil {
		return fmt.Errorf("write PgBouncer's configuration: %w", err)
	}
	commands := []string{"RELOAD"}
	if b.paused {
		commands = append(commands, "RESUME")
	} else if err := b.finishLogins(ctx, loginTimeout); err != nil {
		return err
	}
	b.loaded, b.paused = s, false
	_, err := b.runCommands(ctx, commands...)
	return err
}
