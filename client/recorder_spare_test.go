package client

import (
	"slices"
	"testing"
)

// A spare file can become ready after the spool has created a later file itself. The next Recorder sends the files in
// the order of their names.
func TestSpool_namesSegmentsInWriteOrder(t *testing.T) {
	t.Parallel()
	f, err := openSpool(t.TempDir(), minSegments, limitedLog{}) // Each entry fills a segment.
	if err != nil {
		t.Fatal(err)
	}
	defer f.close()
	spare, err := createQueueFile(f.dir)
	if err != nil {
		t.Fatal(err)
	}
	first, _ := f.write(kindEvent, []byte("{}"))
	f.spares <- spare
	second, _ := f.write(kindEvent, []byte("{}"))
	if names := []string{first.file.Name(), second.file.Name()}; !slices.IsSorted(names) {
		t.Errorf("the segments are named %v", names)
	}
}
