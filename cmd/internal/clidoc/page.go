package clidoc

import (
	"fmt"
	"os"
	"strings"
)

// Regenerate is the command that rewrites the generated part of every reference page.
const Regenerate = "go test ./cmd/xpd ./cmd/pgctl -run TestReferencePages -update"

// The generated part of a page lies between these markers. The text around the markers is edited by hand.
const (
	beginMarker = "<!-- Generated from the code. Do not edit; run: " + Regenerate + " -->\n"
	endMarker   = "<!-- End of the generated part. -->\n"
)

// SyncPage returns an error if the generated part of the page at path differs from generated.
// With update, SyncPage rewrites that part instead.
func SyncPage(path, generated string, update bool) error {
	page, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	before, rest, _ := strings.Cut(string(page), beginMarker)
	_, after, found := strings.Cut(rest, endMarker)
	if !found {
		return fmt.Errorf("%s has no generated part: add the lines %q and %q", path, beginMarker, endMarker)
	}
	want := before + beginMarker + "\n" + generated + "\n" + endMarker + after
	switch {
	case want == string(page):
		return nil
	case update:
		return os.WriteFile(path, []byte(want), 0o644) //nolint:gosec // documentation is public
	default:
		return fmt.Errorf("%s is out of date: run %s", path, Regenerate)
	}
}
