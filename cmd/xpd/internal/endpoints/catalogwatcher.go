package endpoints

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
)

const (
	catalogTimeout = 3 * time.Second
	// maxCatalogFailure is how long the last access rules stay in use while they cannot be refreshed. After that time,
	// all logins are rejected, because access may have been revoked.
	maxCatalogFailure = 15 * time.Second
)

// catalogWatcher keeps the catalog of a target up to date. It runs apart from the ports, so that a hanging server
// cannot delay their reaction to a failover.
type catalogWatcher struct {
	manager *Manager
	wakeup  wakeup

	// Only run uses these fields.
	conn         *pgx.Conn
	connectedTo  target
	failingSince time.Time
	latest       *catalog // nil until the first read on conn
	reloadTime   string   // the results of changeSQL for latest
	changeMark   string
	// configs holds the results of configSQL after the last two reloads. The files can be newer than the configuration
	// that the server has loaded, so a change that is visible after one reload may take effect only with the next.
	configs [2]string

	mu        sync.Mutex
	target    target    // the zero value while no server is in use
	catalog   *catalog  // nil before the first successful read
	err       error     // set once reads have failed for maxCatalogFailure
	checkedAt time.Time // the start of the last refresh that succeeded or had no target
}

func newCatalogWatcher(m *Manager) *catalogWatcher {
	return &catalogWatcher{manager: m, wakeup: newWakeup()}
}

// followRoute selects the server to read from. A closed port must not reopen with outdated rules, so they are discarded.
func (w *catalogWatcher) followRoute(r route) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !r.target.equal(w.target) {
		w.wakeup.send()
	}
	w.target = r.target
	if r.action == actionClose {
		w.catalog, w.err = nil, nil
	}
}

// current returns the latest catalog, or nil before the first read. If the error is set, the catalog admits nobody.
func (w *catalogWatcher) current() (*catalog, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.catalog, w.err
}

func (w *catalogWatcher) currentTarget() target {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.target
}

func (w *catalogWatcher) wasCheckedAfter(t time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.checkedAt.After(t)
}

func (w *catalogWatcher) run(ctx context.Context) {
	defer w.disconnect(ctx)
	for {
		interval := idleInterval
		if !w.failingSince.IsZero() {
			interval = time.Second
		}
		select {
		case <-ctx.Done():
			return
		case <-w.wakeup:
		case <-poll.Tick(interval):
		}
		w.refresh(ctx, time.Now())
	}
}

func (w *catalogWatcher) refresh(ctx context.Context, now time.Time) {
	ctx, cancel := context.WithTimeout(ctx, catalogTimeout)
	defer cancel()
	t := w.currentTarget()
	if !t.equal(w.connectedTo) {
		w.disconnect(ctx)
		w.connectedTo, w.failingSince = t, time.Time{}
	}
	var err error
	if t.member.ID != "" {
		if err = w.readChanges(ctx); err != nil {
			w.disconnect(ctx)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case t.member.ID == "":
		w.checkedAt = now
	case err == nil:
		if w.catalog != w.latest {
			w.manager.wakePorts()
		}
		w.catalog, w.err, w.failingSince, w.checkedAt = w.latest, nil, time.Time{}, now
	case w.failingSince.IsZero():
		w.failingSince = now
	case now.Sub(w.failingSince) >= maxCatalogFailure:
		closed := *cmp.Or(w.catalog, &catalog{}) // The versions stay the same, so the pools keep their server connections.
		closed.access = &accessFiles{}
		w.catalog, w.err = &closed, fmt.Errorf("cannot read the access rules from %s: %w", t.member.ID, err)
	}
}

// readChanges updates w.latest if anything has changed on the server.
func (w *catalogWatcher) readChanges(ctx context.Context) (err error) {
	if w.conn == nil {
		if w.conn, err = w.manager.options.Connect(ctx, w.connectedTo.member); err != nil {
			return err
		}
	}
	var reloadTime, changeMark string
	if err := w.conn.QueryRow(ctx, changeSQL).Scan(&reloadTime, &changeMark); err != nil {
		return fmt.Errorf("check the catalogs for changes: %w", err)
	}
	if w.latest != nil && reloadTime == w.reloadTime && changeMark == w.changeMark {
		return nil
	}
	if reloadTime != w.reloadTime {
		var config string
		if err := w.conn.QueryRow(ctx, configSQL).Scan(&config); err != nil {
			return fmt.Errorf("read pg_file_settings: %w", err)
		}
		w.configs = [2]string{config, cmp.Or(w.configs[0], config)}
	}
	w.reloadTime, w.changeMark = reloadTime, changeMark
	w.latest, err = readCatalog(ctx, w.conn, w.manager.networks, w.configs[0]+w.configs[1])
	return err
}

func (w *catalogWatcher) disconnect(ctx context.Context) {
	if w.conn != nil {
		_ = w.conn.Close(ctx) // The socket is closed even after an error.
	}
	w.conn, w.latest = nil, nil
}
