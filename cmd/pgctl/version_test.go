package main

import (
	"strings"
	"testing"
)

// Printing the version needs neither a server nor a token.
func TestVersion(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"--version", "-V", "version", "--token-file /none version"} {
		var out, errOut strings.Builder
		err := run(t.Context(), strings.Fields(args), strings.NewReader(""), &out, &errOut)
		if err != nil || !strings.HasPrefix(out.String(), "pgctl ") || !strings.Contains(out.String(), "commit ") || errOut.Len() > 0 {
			t.Errorf("pgctl %s = %v, printed %q and %q", args, err, out.String(), errOut.String())
		}
	}
}
