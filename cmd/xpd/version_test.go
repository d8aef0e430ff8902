package main

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
)

func TestVersion(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"--version", "-V", "version", "run --version"} {
		var out, errOut strings.Builder
		err := run(t.Context(), strings.Fields(args), command.Streams{In: strings.NewReader(""), Out: &out, Err: &errOut})
		if err != nil || !strings.HasPrefix(out.String(), "xpd ") || !strings.Contains(out.String(), "commit ") || errOut.Len() > 0 {
			t.Errorf("xpd %s = %v, printed %q and %q", args, err, out.String(), errOut.String())
		}
	}
}
