package ofrep

import (
	"testing"

	"github.com/xpd-platform/xpd/internal/route/openapitest"
)

func TestOpenAPI_isCurrent(t *testing.T) {
	t.Parallel()
	openapitest.Check(t, openapitest.Document{
		Table: new(Server).Table(), External: []string{"Problem", "Value"},
		Enums: map[string][]string{"FlagFailure.errorCode": {codeParse, codeNoTarget, codeContext, codeNoFlag, codeGeneral}},
	})
}
