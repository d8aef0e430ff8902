package erasure_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xpd-platform/xpd/internal/erasure"
)

// replica is a database or a repository.
type replica struct {
	mu             sync.Mutex
	ledger         erasure.Ledger
	version, calls int
	writeErr       error
}

func (r *replica) merge(_ context.Context, l erasure.Ledger) (erasure.Ledger, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.calls++; r.writeErr != nil && !l.IsEmpty() {
		return erasure.Ledger{}, r.writeErr
	}
	r.ledger.Merge(l)
	return r.ledger.Without(erasure.Ledger{}), nil
}

func (r *replica) Read(ctx context.Context) (erasure.Ledger, error) {
	return r.merge(ctx, erasure.Ledger{})
}

func (r *replica) Apply(ctx context.Context, l erasure.Ledger) error {
	_, err := r.merge(ctx, l)
	return err
}

func (r *replica) reset(l erasure.Ledger, writeErr error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ledger, r.writeErr, r.version = l, writeErr, r.version+1
}

func (r *replica) state() (erasures, version, calls int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.ledger.Times), r.version, r.calls
}

func ledgerOf(ids ...byte) (l erasure.Ledger) {
	for _, id := range ids {
		l.AddSecret(erasure.Secret{1})
		l.Add(erasure.Hash{id}, int64(id))
	}
	return l
}

func TestSyncer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var db, repository replica
		o := erasure.Options{
			Dir: t.TempDir(), Database: &db, Logger: slog.New(slog.DiscardHandler),
			Repositories: []erasure.Repository{{Name: func() string { return "/backups" }, Merge: repository.merge}},
			Version:      func(context.Context) (string, error) { _, v, _ := db.state(); return fmt.Sprint("v", v), nil },
			PeerAhead:    func(micros int64) string { return map[bool]string{true: "n2"}[micros < 2] },
		}
		erasure.NewSyncer(o).Record(ledgerOf(1))
		s := erasure.NewSyncer(o)
		expect := func(when, want string) {
			t.Helper()
			<-time.After(time.Minute)
			inDB, _, _ := db.state()
			inRepository, _, _ := repository.state()
			got := fmt.Sprint(inDB, inRepository)
			for _, f := range s.Findings() {
				got += " " + string(f.Severity)
			}
			if got != want {
				t.Fatalf("%s: the erasures in the database and the repository, and the findings, are %q, want %q", when, got, want)
			}
		}
		db.reset(ledgerOf(), errors.New("disk full"))
		go func() {
			if s.AwaitApplied(t.Context()) == nil {
				_ = s.Run(t.Context())
			}
		}()
		expect("while the restored database fails", "0 0 critical")
		db.reset(ledgerOf(), nil)
		expect("while a peer knows more", "1 0 notice")
		repository.reset(ledgerOf(), errors.New("unreachable"))
		db.reset(ledgerOf(1, 2), nil)
		expect("while the repository fails", "2 0 warning")
		repository.reset(ledgerOf(3), nil)
		expect("when the repository knows more", "3 3")
		db.reset(ledgerOf(1), nil)
		expect("after a forced failover", "3 3")

		_, _, before := db.state()
		repository.reset(ledgerOf(), nil)
		<-time.After(time.Hour)
		expect("after the repository has lost its ledger", "3 3")
		if _, _, after := db.state(); after != before {
			t.Errorf("an idle node has called the database %d times", after-before)
		}
	})
}

func TestFile_survivesIncompleteWrites(t *testing.T) {
	t.Parallel()
	first := ledgerOf(1)
	text := first.Encode()
	for length := 0; length < len(text); length += 7 {
		dir := filepath.Join(t.TempDir(), "node")
		path := filepath.Join(dir, erasure.FileName)
		f := erasure.NewFile(dir)
		if f.Merge(ledgerOf(2)) == nil {
			t.Fatal("a write to a missing directory succeeded")
		}
		if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(path, text[:length], 0o600), f.Merge(ledgerOf(3))); err != nil {
			t.Fatal(err)
		}
		stored, _ := os.ReadFile(path)
		if got, want := fmt.Sprint(erasure.Decode(stored)), fmt.Sprint(ledgerOf(2, 3)); got != want {
			t.Errorf("after %d bytes, the file has %s, want %s", length, got, want)
		}
	}
}
