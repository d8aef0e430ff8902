package pool

import (
	"testing"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"
)

func TestRetryReason_sessionStartsOnAFullDisk(t *testing.T) {
	t.Parallel()
	for message, want := range map[string]reason{
		"could not write init file":                          reasonFull,
		"could not write init file: No space left on device": reasonFull,
		"cache lookup failed for type 0":                     reasonNone,
	} {
		if got := retryReason(&pgconn.PgError{Code: pgerrcode.InternalError, Message: message}, true); got != want {
			t.Errorf("%s: the reason is %q, want %q", message, got, want)
		}
	}
}
