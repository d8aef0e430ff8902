package recovery_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/recovery"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// oddDatabase has the maximum length, and looks like a connection string.
const oddDatabase = `host=x 'shop' "\ äääääääääääääääääääääää`

// application connects, inserts a ticket and disconnects, again and again.
type application struct {
	mu  sync.Mutex
	ids []int // of the acknowledged tickets
}

func (a *application) run(ctx context.Context, db recovery.Conninfo) {
	poll.Every(ctx, 5*time.Millisecond, 0, func(ctx context.Context) {
		conn, err := pgx.Connect(ctx, string(db.With("user", "app")))
		if err != nil {
			return
		}
		defer conn.Close(ctx)
		var id int
		if conn.QueryRow(ctx, "INSERT INTO tickets DEFAULT VALUES RETURNING id").Scan(&id) == nil {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.ids = append(a.ids, id)
		}
	})
}

// awaitTickets waits for some more tickets, and returns the IDs of all tickets.
func (a *application) awaitTickets(t *testing.T) (ids []int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	want := -1
	testkit.NoError(t, poll.Until(ctx, 5*time.Millisecond, func(context.Context) (bool, error) {
		a.mu.Lock()
		defer a.mu.Unlock()
		if ids = slices.Clone(a.ids); want < 0 {
			want = len(ids) + 3
		}
		return len(ids) >= want, nil
	}))
	return ids
}

func TestRestoreDatabase(t *testing.T) {
	t.Parallel()
	copyServer, primary := recovery.Conninfo(pgtest.NewCluster(t, 1).DSN(0)), recovery.Conninfo(pgtest.NewCluster(t, 1).DSN(0))
	source, live, quoted := copyServer.With("dbname", oddDatabase), primary.With("dbname", oddDatabase), pgx.Identifier{oddDatabase}.Sanitize()
	const roles = `CREATE ROLE app LOGIN; CREATE ROLE "The Owner"`
	execute(t, copyServer, roles, "CREATE DATABASE "+quoted+` OWNER "The Owner" TEMPLATE template0 ENCODING LATIN1 LOCALE 'C' LOCALE_PROVIDER icu ICU_LOCALE 'de' CONNECTION LIMIT 50`)
	execute(t, source, shopSQL, `
CREATE TABLE tickets (id serial PRIMARY KEY);
INSERT INTO tickets SELECT nextval('tickets_id_seq') FROM generate_series(1, 20000);
GRANT ALL ON tickets, tickets_id_seq TO app;
CREATE UNLOGGED TABLE cache ();
SELECT lo_from_bytea(0, 'large')`)
	execute(t, copyServer, strings.ReplaceAll(`
REVOKE ALL ON DATABASE @ FROM PUBLIC; GRANT CONNECT ON DATABASE @ TO app WITH GRANT OPTION; COMMENT ON DATABASE @ IS 'it''s a shop';
ALTER DATABASE @ SET search_path = "$user", "a, ""b", public; ALTER DATABASE @ SET datestyle = 'SQL, DMY'; ALTER DATABASE @ SET app.empty = '';
ALTER DATABASE @ SET default_transaction_read_only = on; ALTER ROLE app IN DATABASE @ SET default_transaction_read_only = off`, "@", quoted))

	onStep := func(string) {}
	r := openRestorer(t, primary, func(step string) { onStep(step) })
	request := recovery.DatabaseRequest{Name: oddDatabase}
	const others = "SELECT datname FROM pg_database WHERE oid >= 16384 AND datname !~ '^host=x' ORDER BY 1"

	_, err := r.RestoreDatabase(t.Context(), source, request)
	expectError(t, err, "needs roles", "The Owner, app")
	execute(t, primary, roles)
	result, err := r.RestoreDatabase(t.Context(), source, recovery.DatabaseRequest{Name: oddDatabase, DryRun: true})
	if testkit.NoError(t, err); len(result.Warnings) != 1 || !strings.Contains(result.Warnings[0], "public.cache") {
		t.Errorf("the result of the dry run is %+v", result)
	}
	expectValue(t, primary, "SELECT count(*) FROM pg_database WHERE oid >= 16384", "0")

	t.Log("The dropped database equals the copy, including its properties. A killed restore has left a database.")
	execute(t, primary, "CREATE DATABASE xpd_restoring")
	_, err = r.RestoreDatabase(t.Context(), source, request)
	testkit.NoError(t, err)
	expectDump(t, live, dumpDatabase(t, source, "--create"), "--create")
	_, err = r.RestoreDatabase(t.Context(), source, request)
	expectError(t, err, "was created during the restore")

	t.Log("An application that keeps reconnecting gets in only when the database is complete.")
	execute(t, primary, "DROP DATABASE "+quoted)
	var app application
	var running sync.WaitGroup
	appCtx, stopApp := context.WithCancel(t.Context())
	defer running.Wait()
	defer stopApp()
	running.Go(func() { app.run(appCtx, live) })
	onStep = func(step string) {
		if step == "collecting statistics" {
			_, err := pgx.Connect(t.Context(), string(primary.With("dbname", "xpd_restoring").With("user", "app")))
			expectError(t, err, "too many connections")
		}
	}
	_, err = r.RestoreDatabase(t.Context(), source, request)
	if testkit.NoError(t, err); app.awaitTickets(t)[0] != 20001 {
		t.Errorf("the first ticket has the ID %d", app.awaitTickets(t)[0])
	}

	t.Log("An interrupted restore leaves the live database in use.")
	request.Replace = true
	for _, at := range []string{"copying rows", "switching"} {
		ctx, cancel := context.WithCancel(t.Context())
		onStep = func(step string) {
			if strings.HasPrefix(step, at) {
				cancel()
			}
		}
		if _, err = r.RestoreDatabase(ctx, source, request); err == nil || ctx.Err() == nil {
			t.Fatalf("the restore was not interrupted at %q: %v", at, err)
		}
		cancel()
		expectValue(t, primary, others, "")
		expectValue(t, live, "SELECT count(*) FROM tickets WHERE id = 20001", "1")
		app.awaitTickets(t)
		r.Close(t.Context()) // The interrupt may have closed the Restorer's connection.
		r = openRestorer(t, primary, func(step string) { onStep(step) })
	}

	t.Log("A replacement ends open transactions, issues no ID twice, and keeps every acknowledged row.")
	onStep = func(string) {}
	idle := connect(t, live)
	_, err = idle.Exec(t.Context(), "BEGIN; SELECT FROM tickets LIMIT 1")
	testkit.NoError(t, err)
	result, err = r.RestoreDatabase(t.Context(), source, request)
	testkit.NoError(t, err)
	ids := app.awaitTickets(t)
	stopApp()
	if idle.Ping(t.Context()) == nil || !slices.IsSorted(ids) || len(slices.Compact(slices.Clone(ids))) != len(ids) {
		t.Errorf("a session has survived, or an ID was issued twice: %v", ids)
	}
	expectValue(t, live, "SELECT count(*) FROM tickets WHERE id = 20001", "0")
	kept := primary.With("dbname", result.KeptAs)
	_, err = pgx.Connect(t.Context(), string(kept))
	expectError(t, err, "not currently accepting connections")
	execute(t, primary, "ALTER DATABASE "+pgx.Identifier{result.KeptAs}.Sanitize()+" ALLOW_CONNECTIONS true")
	_, err = r.RestoreTables(t.Context(), kept, recovery.TableRequest{Database: oddDatabase, Tables: []string{"tickets", oddTable}, MissingRows: true})
	testkit.NoError(t, err)
	var found int
	if testkit.NoError(t, connect(t, live).QueryRow(t.Context(), "SELECT count(*) FROM tickets WHERE id = ANY ($1)", ids).Scan(&found)); found != len(ids) {
		t.Errorf("the two databases have %d of %d acknowledged tickets", found, len(ids))
	}
}
