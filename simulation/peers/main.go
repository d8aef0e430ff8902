// Command peers serves the baselines for xpd bench: plain disk flushes, a minimal service that stores assignments, and
// flagd's evaluator, which stores nothing. It is a separate module, so that xpd does not depend on flagd.
//
// The argument is a PostgreSQL connection string. The command prints its services as one line of JSON, and exits when
// its standard input closes.
package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/open-feature/flagd/core/pkg/evaluator"
	"github.com/open-feature/flagd/core/pkg/logger"
	"github.com/open-feature/flagd/core/pkg/store"
	flagsync "github.com/open-feature/flagd/core/pkg/sync"
)

// assigner is a baseline service. It returns the treatments of a unit, by experiment.
type assigner func(ctx context.Context, unit string) (map[string]string, error)

// peer is one baseline service in the list that the command prints.
type peer struct {
	Name string `json:"name"`
	URL  string `json:"url"`
}

func main() {
	if err := run(context.Background(), os.Args[1:], os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, in io.Reader, out io.Writer) error {
	if len(args) != 1 {
		return errors.New("expected one argument, a PostgreSQL connection string; use make bench to run this program")
	}
	db, err := pgxpool.New(ctx, args[0]+" pool_max_conns=16") // the same pool size as an xpd node
	if err != nil {
		return err
	}
	defer db.Close()
	insertService, err := newInsertService(ctx, db)
	if err != nil {
		return err
	}
	flagdService, err := newFlagdService()
	if err != nil {
		return err
	}
	flushService, err := newFlushService()
	if err != nil {
		return err
	}
	peers := []peer{{Name: "two flushes, no database"}, {Name: "one INSERT per request"}, {Name: "flagd's evaluator"}}
	for i, t := range []assigner{flushService, insertService, flagdService} {
		l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		server := &http.Server{Handler: t, ReadHeaderTimeout: time.Hour} // the benchmark opens connections long before it uses them
		defer server.Close()
		go server.Serve(l) // clients report any failure
		peers[i].URL = "http://" + l.Addr().String()
	}
	if err := json.NewEncoder(out).Encode(peers); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, in)
	return err
}

// ServeHTTP accepts the same request body as xpd's POST /v1/treatments.
func (t assigner) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var request struct{ Unit struct{ ID string } }
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	got, err := t(r.Context(), request.Unit.ID)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	var response []map[string]string
	for experiment, treatment := range got {
		response = append(response, map[string]string{"experiment": experiment, "treatment": treatment})
	}
	_ = json.NewEncoder(w).Encode(response) // a write fails only if the client has disconnected
}

// newFlushService returns a service whose latency is the lower bound for storing an assignment on two hosts. For each new unit, the
// service writes and flushes one page in each of two preallocated files, sequentially.
func newFlushService() (assigner, error) {
	const page, pages = 8 << 10, 512
	var files [2]*os.File
	for i := range files {
		f, err := os.CreateTemp("", "xpd-peers-") // on the same file system as the cluster
		if err != nil {
			return nil, err
		}
		_, err = f.Write(make([]byte, page*pages))
		if err := errors.Join(err, f.Sync(), os.Remove(f.Name())); err != nil {
			return nil, err
		}
		files[i] = f
	}
	var seen sync.Map
	var written atomic.Int64
	content := make([]byte, page)
	return func(_ context.Context, unit string) (_ map[string]string, err error) {
		if _, known := seen.LoadOrStore(unit, true); !known {
			at := written.Add(1) % pages * page
			for _, f := range files {
				_, writeErr := f.WriteAt(content, at)
				err = errors.Join(err, writeErr, syscall.Fdatasync(int(f.Fd())))
			}
		}
		return map[string]string{"checkout_button": "blue", "search_columns": "three"}, err
	}, nil
}

// newInsertService returns a service that writes one row per unit, whereas xpd writes three. Like xpd's commits, its commits
// wait for a standby.
func newInsertService(ctx context.Context, db *pgxpool.Pool) (assigner, error) {
	_, err := db.Exec(ctx, `CREATE TABLE IF NOT EXISTS peer_assignment (unit text PRIMARY KEY, button text, columns text)`)
	return func(ctx context.Context, unit string) (map[string]string, error) {
		hash := sha256.Sum256([]byte(unit))
		button, columns := []string{"blue", "green"}[hash[0]%2], []string{"three", "three", "four", "five"}[hash[1]%4]
		_, err := db.Exec(ctx, `INSERT INTO peer_assignment VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`, unit, button, columns)
		return map[string]string{"checkout_button": button, "search_columns": columns}, err
	}, err
}

const flagdFlags = `{"flags": {
	"checkout_button": {"state": "ENABLED", "defaultVariant": "blue", "variants": {"blue": "blue", "green": "green"},
		"targeting": {"fractional": [["blue", 1], ["green", 1]]}},
	"search_columns": {"state": "ENABLED", "defaultVariant": "three", "variants": {"three": 3, "four": 4, "five": 5},
		"targeting": {"fractional": [["three", 2], ["four", 1], ["five", 1]]}}
}}`

// newFlagdService returns a service that evaluates two flags with flagd's evaluator and stores nothing.
func newFlagdService() (assigner, error) {
	const source = "bench"
	log := logger.NewLogger(nil, false)
	flagStore, err := store.NewStore(log, []string{source})
	if err != nil {
		return nil, err
	}
	flagd := evaluator.NewJSON(log, flagStore)
	return func(ctx context.Context, unit string) (map[string]string, error) {
		values, _, err := flagd.ResolveAllValues(ctx, "", map[string]any{"targetingKey": unit})
		got := map[string]string{}
		for _, v := range values {
			if v.Reason != "TARGETING_MATCH" { // returning a default would skip the work that is measured
				return nil, fmt.Errorf("%s was not evaluated: %s", v.FlagKey, v.Reason)
			}
			got[v.FlagKey] = v.Variant
		}
		return got, err
	}, flagd.SetState(flagsync.DataSync{FlagData: flagdFlags, Source: source})
}
