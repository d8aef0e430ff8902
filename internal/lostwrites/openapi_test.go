package lostwrites

import (
	"testing"

	"github.com/xpd-platform/xpd/internal/route/openapitest"
)

func TestOpenAPI_isCurrent(t *testing.T) {
	t.Parallel()
	openapitest.Check(t, openapitest.Document{Table: Table(nil, nil, nil)})
}
