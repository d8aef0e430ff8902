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

const shopFolder = "XPD_TEST_SHOP_FOLDER"

// shopWithoutXPD is the process that TestOpenRecorder_survivesKill kills. It prints the number of
// each order that its Recorder has taken.
func shopWithoutXPD(t *testing.T, dir string) {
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
	_, _ = os.Stdin.Read(make([]byte, 1)) // until it is killed
}

func TestOpenRecorder_survivesKill(t *testing.T) {
	t.Parallel()
	if dir := os.Getenv(shopFolder); dir != "" {
		shopWithoutXPD(t, dir)
		return
	}
	dir := filepath.Join(t.TempDir(), "queue")
	shop := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestOpenRecorder_survivesKill$")
	shop.Env = append(os.Environ(), shopFolder+"="+dir)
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
	if err := treatments(s.Client(client.Options{}))(t.Context()); err != nil {
		t.Fatal(err)
	}
	taken := 0
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if taken++; taken != 2500 {
			continue
		}
		if sendFolder(t, s, dir); len(s.Events()) > 0 {
			t.Error("a second Recorder took the files of one that runs")
		}
		if err := shop.Process.Kill(); err != nil {
			t.Fatal(err)
		}
	}
	if err := shop.Wait(); err == nil || taken < 2500 {
		t.Fatalf("the shop ended with %v after %d orders", err, taken)
	}
	torn := filepath.Join(dir, "9.xpd-queue") // as a power cut leaves it
	if err := os.WriteFile(torn, []byte(`event {"id":"7d44`), 0o600); err != nil {
		t.Fatal(err)
	}

	sendFolder(t, s, dir)
	stored := s.Events()
	if len(stored) < taken || !s.Exposed(view.Unit, "button") {
		t.Fatalf("%d of %d orders are stored, the exposure: %t", len(stored), taken, s.Exposed(view.Unit, "button"))
	}
	for i, e := range stored {
		if *e.ItemsTotal != int64(i) {
			t.Fatalf("order %d came in place of %d", *e.ItemsTotal, i)
		}
	}
	left, _ := filepath.Glob(filepath.Join(dir, "*"))
	for _, path := range left { // the kill may have come between making a file and writing to it
		if text, err := os.ReadFile(path); err != nil || len(text) > 0 {
			t.Errorf("%s is left with %d bytes, %v", path, len(text), err)
		}
	}
}

func sendFolder(t *testing.T, s *clienttest.Service, dir string) {
	t.Helper()
	r, err := client.OpenRecorder(s.Client(client.Options{}), dir, client.RecorderOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if err := closeSoon(t, r); err != nil {
		t.Error(err)
	}
}

// A shop is stopped while no node answers, and its folder was taken away meanwhile.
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
		t.Errorf("Close() = %v, though the folder has the events", err)
	}
	s.SetDown(false)
	if sendFolder(t, s, dir); len(s.Events()) != 3 {
		t.Errorf("%d events are stored, want 3", len(s.Events()))
	}

	r = open()
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	recordViews(t, r, 1500)
	if err := closeSoon(t, r); err != nil || len(s.Events()) != 1503 {
		t.Errorf("without its folder: Close() = %v with %d events stored, want 1503", err, len(s.Events()))
	}
	if _, err := client.OpenRecorder(s.Client(client.Options{}), filepath.Join(os.Args[0], "queue"), client.RecorderOptions{}); err == nil {
		t.Error("OpenRecorder() took a folder that cannot be made")
	}
}
