package certs

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// Run reloads replaced files, keeps the current certificate if the new files are invalid, and warns before the
// certificate expires.
func TestStore_Run(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ca, err := newLongLivedCA(t)
		if err != nil {
			t.Fatal(err)
		}
		first := ca.issueWithLifetime(2 * warnBefore)
		dir := writeTLSDir(t, ca.pem, first)
		var log bytes.Buffer
		s, err := Open(dir, slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- s.Run(ctx) }()
		advanceAndReadLog := func(d time.Duration) string {
			time.Sleep(d) // The synctest clock advances immediately.
			synctest.Wait()
			text := log.String()
			log.Reset()
			return text
		}

		if got := advanceAndReadLog(5 * pollInterval); got != "" {
			t.Errorf("log for unchanged files: %s", got)
		}
		second := ca.issueWithLifetime(warnBefore + time.Hour)
		writeTestFile(t, dir, CertFile, second.cert)
		if got := advanceAndReadLog(pollInterval); got != "" {
			t.Errorf("log for partly copied files: %s", got)
		}
		writeTestFile(t, dir, KeyFile, second.key)
		if got := advanceAndReadLog(pollInterval); strings.Count(got, "TLS files replaced") != 1 {
			t.Errorf("log for new files: %s", got)
		}
		writeTestFile(t, dir, CertFile, []byte("junk"))
		if got := advanceAndReadLog(10 * pollInterval); strings.Count(got, "could not reload") != 1 {
			t.Errorf("log for invalid files: %s", got)
		}
		if s.RejectionReason() == "" {
			t.Error("RejectionReason() is empty for invalid files")
		}
		if left := time.Until(s.NotAfter()); left < warnBefore {
			t.Errorf("%v left after bad files", left)
		}
		if got := advanceAndReadLog(2 * time.Hour); strings.Count(got, "expires soon") != 1 {
			t.Errorf("log in the last month of validity: %s", got)
		}
		third := ca.issueWithLifetime(10 * time.Minute)
		writeTestFile(t, dir, CertFile, third.cert)
		writeTestFile(t, dir, KeyFile, third.key)
		if got := advanceAndReadLog(time.Hour); strings.Count(got, "TLS files replaced") != 1 || strings.Count(got, "level=ERROR") != 1 {
			t.Errorf("log after the expiry: %s", got)
		}
		if why := s.RejectionReason(); why != "" {
			t.Errorf("RejectionReason() = %q for accepted files", why)
		}
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("Run() = %v, want nil", err)
		}
	})
}

// The store loads rejected files once the cause of the rejection is gone, although their contents have not changed.
func TestStore_Run_retriesRejectedFiles(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ca, err := newLongLivedCA(t)
		if err != nil {
			t.Fatal(err)
		}
		dir := writeTLSDir(t, ca.pem, ca.issueWithLifetime(2*warnBefore))
		var log bytes.Buffer
		s, err := Open(dir, slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil {
			t.Fatal(err)
		}
		var l watchState
		pollAndCheck := func(polls int, what string, warnings, reloads int) {
			t.Helper()
			for range polls {
				s.pollFiles(t.Context(), &l)
				time.Sleep(pollInterval) // The synctest clock advances immediately.
			}
			text := log.String()
			log.Reset()
			if w, n := strings.Count(text, "could not reload"), strings.Count(text, "TLS files replaced"); w != warnings || n != reloads {
				t.Errorf("%s: %d warnings and %d reloads, want %d and %d: %s", what, w, n, warnings, reloads, text)
			}
		}
		pollAndCheck(2, "as they were", 0, 0)
		chmod(t, dir, 0o770)
		pollAndCheck(10, "a folder that others write", 1, 0)
		second := ca.issueWithLifetime(3 * warnBefore)
		writeTestFile(t, dir, CertFile, second.cert)
		writeTestFile(t, dir, KeyFile, second.key)
		pollAndCheck(10, "new files in it", 1, 0)
		chmod(t, dir, 0o700)
		pollAndCheck(2, "a folder that nobody else writes", 0, 1)

		third := ca.issueModified(notYetValid)
		writeTestFile(t, dir, CertFile, third.cert)
		writeTestFile(t, dir, KeyFile, third.key)
		pollAndCheck(10, "a certificate that is not valid yet", 1, 0)
		time.Sleep(day)
		pollAndCheck(2, "one that has become valid", 0, 1)
	})
}

// newLongLivedCA returns a CA that outlives every certificate in these tests.
func newLongLivedCA(t *testing.T) (authority, error) {
	t.Helper()
	cert, key, err := NewCA("test", 1000*day)
	if err != nil {
		return authority{}, err
	}
	ca, err := ParseCA(cert, key)
	return authority{CA: ca, t: t, pem: cert}, err
}

func (a authority) issueWithLifetime(life time.Duration) keyPair {
	a.t.Helper()
	cert, key, err := a.Issue(Request{Node: "n1", Hosts: []string{"n1.test"}, Life: life})
	if err != nil {
		a.t.Fatal(err)
	}
	return keyPair{cert, key}
}
