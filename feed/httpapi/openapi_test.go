package httpapi

import (
	"testing"

	"github.com/xpd-platform/xpd/feed/loader"
	"github.com/xpd-platform/xpd/internal/route/openapitest"
)

func TestOpenAPI_isCurrent(t *testing.T) {
	t.Parallel()
	openapitest.Check(t, openapitest.Document{Table: Table(loader.Store{}, nil, nil)})
}
