package monitorcmd

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client"
)

func TestDescribeNotifyError(t *testing.T) {
	t.Parallel()
	for want, err := range map[string]error{
		"does not respond": context.DeadlineExceeded,
		"older xpd":        &client.Problem{Status: http.StatusNotFound},
		"needs role dba":   &client.Problem{Status: http.StatusForbidden, Detail: "needs role dba"},
	} {
		if got := describeNotifyError(err); !strings.Contains(got, want) {
			t.Errorf("describeNotifyError(%v) = %q, want %q", err, got, want)
		}
	}
}
