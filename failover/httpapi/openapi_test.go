package httpapi

import (
	"reflect"
	"testing"

	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route/openapitest"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestOpenAPI_isCurrent(t *testing.T) {
	t.Parallel()
	problems := []string{
		problem.BadJSON().URI(), problem.UnknownField().URI(), problem.TooLarge().URI(),
		problem.MediaType().URI(), problem.Invalid().URI(), problem.Internal().URI(),
		access.Unauthorized().URI(), access.Forbidden().URI(), access.TooManyFailures().URI(),
	}
	for k := kindRefused; k < kindEnd; k++ {
		problems = append(problems, k.describe().URI())
	}
	opaque := reflect.TypeFor[map[string]any]()
	openapitest.Check(t, openapitest.Document{
		Table: Table(Options{}),
		// During a rolling upgrade, a response can come from a leader of another release, which can lack fields.
		OptionalByDefault: true,
		Enums:             map[string][]string{"ClusterProblem.type": append(problems, problem.NotFound().URI())},
		// The messages between nodes are not a public contract.
		Substitutes: map[reflect.Type]reflect.Type{
			reflect.TypeFor[pgcluster.Order](): opaque, reflect.TypeFor[pgcluster.Grant](): opaque, reflect.TypeFor[pgcluster.Identity](): opaque,
			reflect.TypeFor[wire.LeaseRequest](): opaque, reflect.TypeFor[wire.AddressRequest](): opaque,
		},
	})
}
