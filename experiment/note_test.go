package experiment_test

import (
	"testing"

	"github.com/xpd-platform/xpd/experiment"
)

func TestAuthorName(t *testing.T) {
	t.Parallel()
	for author, want := range map[string]string{
		"admin (assign, ingest, admin)": "admin", "olga (owner:Team%20(EU))": "olga", "ann, approved by bob": "ann, approved by bob", "127.0.0.1": "127.0.0.1",
	} {
		if got := experiment.AuthorName(author); got != want {
			t.Errorf("AuthorName(%q) = %q, want %q", author, got, want)
		}
	}
}
