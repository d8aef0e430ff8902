package agent

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

// The test truncates the file at every byte of its last line, as a power failure can. The agent must load the previous
// state, and must be able to save again.
func TestStateFile_survivesEveryTornWrite(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "agent.json")
	pledge := func(f *stateFile, epoch uint64) {
		t.Helper()
		if _, err := f.update(func(s *savedState) error { s.Pledged.Epoch = epoch; return nil }); err != nil {
			t.Fatal(err)
		}
	}
	load := func() *stateFile {
		t.Helper()
		f, err := loadState(path)
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	f := load()
	defer f.close()
	pledge(f, 1)
	pledge(f, 2)
	pledge(f, 3)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	second := bytes.LastIndexByte(whole[:len(whole)-1], '\n') + 1
	for end := second; end <= len(whole); end++ {
		if err := os.WriteFile(path, whole[:end], 0o600); err != nil {
			t.Fatal(err)
		}
		want := uint64(2)
		if end >= len(whole)-1 {
			want = 3 // At most the newline is missing.
		}
		g := load()
		if got := g.get().Pledged; got != (pgcluster.Stamp{Epoch: want}) {
			t.Fatalf("cut after %d of %d bytes: pledged %v, want epoch %d", end, len(whole), got, want)
		}
		pledge(g, 4)
		g.close()
		if got := load().get().Pledged.Epoch; got != 4 {
			t.Fatalf("cut after %d of %d bytes: epoch %d after a new pledge, want 4", end, len(whole), got)
		}
	}
	if err := os.WriteFile(path, []byte("{\n  \"pledged\": {\n    \"epoch\": 5\n  }\n}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := load().get().Pledged.Epoch; got != 5 {
		t.Errorf("epoch %d from a file in the old format, want 5", got)
	}
	// Corruption before the last line is not a torn write. Loading must fail, because a pledge could be lost.
	whole[second/2] = 0
	if err := os.WriteFile(path, whole, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := loadState(path); err == nil {
		t.Error("a damaged line in the middle was ignored")
	}
}

// The state file is rewritten before it exceeds its size limit, and after a failed write.
func TestStateFile_rewritesLargeFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "agent.json")
	f, err := loadState(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.close()
	for i := range uint64(3000) {
		if i == 2000 {
			f.file.Close() // the next write fails
		}
		if _, err := f.update(func(s *savedState) error { s.Led = i; return nil }); err != nil {
			t.Fatal(err)
		}
	}
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if info.Size() > maxStateBytes {
		t.Errorf("the file has %d bytes, want %d at most", info.Size(), maxStateBytes)
	}
	if g, err := loadState(path); err != nil || g.get().Led != 2999 {
		t.Errorf("read back: %+v, %v", g, err)
	}
}
