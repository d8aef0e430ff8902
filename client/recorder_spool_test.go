package client_test

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/clienttest"
	"github.com/xpd-platform/xpd/experiment"
)

const spoolDirEnv = "XPD_TEST_SHOP_FOLDER"

// recordUntilKilled runs in the child process that TestOpenRecorder_survivesKill kills. It prints the number of each
// order that its Recorder has accepted.
func recordUntilKilled(t *testing.T, dir string) {
	t.Helper()
	s := clienttest.New()
	s.SetDown(true)
	r, err := client.OpenRecorder(s.Client(client.Options{}), dir, client.RecorderOptions{MaxSpoolBytes: 2 << 20})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Expose(view.Unit, client.Treatment{Experiment: "button", Reason: experiment.ReasonAssigned, Run: 1}); err != nil {
		t.Fatal(err)
	}
	for i := 0; r.Record(client.Event{Unit: view.Unit, Type: "purchase", ItemsTotal: new(int64(i)), Currency: "EUR"}) == nil; i++ {
		fmt.Fprintln(os.Stdout, i)
	}
	_, _ = os.Stdin.Read(make([]byte, 1)) // Block until the process is killed.
}

func TestOpenRecorder_survivesKill(t *testing.T) {
	t.Parallel()
	if dir := os.Getenv(spoolDirEnv); dir != "" {
		recordUntilKilled(t, dir)
		return
	}
	dir := filepath.Join(t.TempDir(), "queue")
	shop := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestOpenRecorder_survivesKill$")
	shop.Env = append(os.Environ(), spoolDirEnv+"="+dir)
	out, err := shop.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := shop.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := shop.Start(); err != nil {
		t.Fatal(err)
	}
	s := clienttest.New()
	s.Assign("button", "green", nil)
	if err := treatmentsCall(s.Client(client.Options{}))(t.Context()); err != nil {
		t.Fatal(err)
	}
	taken := 0
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if taken++; taken != 2500 {
			continue
		}
		if drainSpool(t, s, dir); len(s.Events()) > 0 {
			t.Error("a second Recorder took the files of a running Recorder")
		}
		if err := shop.Process.Kill(); err != nil {
			t.Fatal(err)
		}
	}
	if err := shop.Wait(); err == nil || taken < 2500 {
		t.Fatalf("the child process ended with %v after %d orders", err, taken)
	}
	torn := filepath.Join(dir, "9.xpd-queue") // A power failure can leave a partial line.
	if err := os.WriteFile(torn, []byte(`event {"id":"7d44`), 0o600); err != nil {
		t.Fatal(err)
	}

	drainSpool(t, s, dir)
	stored := s.Events()
	if len(stored) < taken || !s.Exposed(view.Unit, "button") {
		t.Fatalf("%d of %d orders are stored, the exposure: %t", len(stored), taken, s.Exposed(view.Unit, "button"))
	}
	for i, e := range stored {
		if *e.ItemsTotal != int64(i) {
			t.Fatalf("order %d is stored at position %d", *e.ItemsTotal, i)
		}
	}
	left, _ := filepath.Glob(filepath.Join(dir, "*"))
	for _, path := range left { // The kill can leave a newly created file empty.
		if text, err := os.ReadFile(path); err != nil || len(text) > 0 {
			t.Errorf("%s is left with %d bytes, %v", path, len(text), err)
		}
	}
}

// drainSpool opens and closes a Recorder on dir, which sends all events that are spooled there.
func drainSpool(t *testing.T, s *clienttest.Service, dir string) {
	t.Helper()
	r, err := client.OpenRecorder(s.Client(client.Options{}), dir, client.RecorderOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if err := closeWithTimeout(t, r); err != nil {
		t.Error(err)
	}
}

// Events that are queued when the Recorder closes during an outage stay in the spool directory for the next Recorder.
// Deleting the directory of an open Recorder loses no events.
func TestOpenRecorder_closedDuringAnOutage(t *testing.T) {
	t.Parallel()
	s, dir := clienttest.New(), filepath.Join(t.TempDir(), "queue")
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	open := func() *client.Recorder {
		t.Helper()
		r, err := client.OpenRecorder(s.Client(client.Options{}), dir, client.RecorderOptions{Every: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	s.SetDown(true)
	r := open()
	recordViews(t, r, 3)
	if err := r.Close(ended); err != nil {
		t.Errorf("Close() = %v, though the spool directory has the events", err)
	}
	s.SetDown(false)
	if drainSpool(t, s, dir); len(s.Events()) != 3 {
		t.Errorf("%d events are stored, want 3", len(s.Events()))
	}

	r = open()
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	recordViews(t, r, 1500)
	if err := closeWithTimeout(t, r); err != nil || len(s.Events()) != 1503 {
		t.Errorf("without its spool directory: Close() = %v with %d events stored, want 1503", err, len(s.Events()))
	}
	if _, err := client.OpenRecorder(s.Client(client.Options{}), filepath.Join(os.Args[0], "queue"), client.RecorderOptions{}); err == nil {
		t.Error("OpenRecorder() accepted a directory that cannot be created")
	}
}
