package csvimport

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/xpd-platform/xpd/internal/atomicfile"
)

// checkpoint records an import's progress. It is stored in a file next to the input.
type checkpoint struct {
	Input  inputID `json:"input"`
	Import string  `json:"import"` // the column mapping and format, as JSON

	Destination string `json:"destination,omitempty"` // Options.Destination

	Line         int64 `json:"line"`          // the last line that has been stored or rejected
	RejectsBytes int64 `json:"rejects_bytes"` // the size of the rejects file after that line
	Result
}

// errCheckpointMismatch means that a checkpoint belongs to another input or to other options.
var errCheckpointMismatch = errors.New("is the checkpoint of another import: the input file or the flags have changed")

// loadCheckpoint reads the checkpoint at path, which must match want. It returns want if the file does not exist,
// or if the checkpoint describes the progress at another destination.
func loadCheckpoint(path string, want checkpoint) (checkpoint, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return want, nil
	}
	if err != nil {
		return checkpoint{}, err
	}
	var s checkpoint
	if err := json.Unmarshal(text, &s); err != nil {
		return checkpoint{}, fmt.Errorf("read %s: %w", path, err)
	}
	if s.Input != want.Input || s.Import != want.Import {
		return checkpoint{}, fmt.Errorf("%s %w; use --restart to start over", path, errCheckpointMismatch)
	}
	if s.Destination != want.Destination {
		return want, nil
	}
	return s, nil
}

// save replaces the checkpoint file atomically, so that a crash leaves the previous checkpoint. It does not sync the
// file, because losing a checkpoint only costs time.
func (s checkpoint) save(path string) error {
	text, err := json.Marshal(s)
	if err != nil {
		return fmt.Errorf("encode %s: %w", path, err)
	}
	return atomicfile.ReplaceUnsynced(path, append(text, '\n'), 0o600)
}

// removeCheckpoint removes the checkpoint of an import that has finished or starts over.
func removeCheckpoint(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
