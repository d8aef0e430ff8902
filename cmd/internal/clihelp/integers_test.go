package clihelp_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/cmd/internal/clihelp"
)

func TestOptions_leadingZerosAreDecimal(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int{"010": 10, "008": 8, "000": 0, "0": 0, "100": 100, "0_10": 10, "0x10": 16, "0o10": 8} {
		var c struct {
			Months int `arg:""`
			Days   *int32
			Ports  []uint16
			Offset int64
			Name   string
			Wait   time.Duration `default:"1s"`
		}
		parser := kong.Must(&c, clihelp.Options("")...)
		if _, err := parser.Parse([]string{text, "--days", text, "--ports", "1," + text, "--offset=-" + text, "--name", text}); err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		got := fmt.Sprintln(c.Months, *c.Days, c.Ports, c.Offset, c.Name, c.Wait)
		if want := fmt.Sprintln(want, want, []int{1, want}, -want, text, time.Second); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}
