package client_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover/wire"
)

// The client declares these types separately, so that they encode empty fields too.
func TestClusterTypes_haveTheServersFields(t *testing.T) {
	t.Parallel()
	listKeys := func(typ reflect.Type) (keys []string) {
		for _, field := range reflect.VisibleFields(typ) {
			key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			keys = append(keys, key)
		}
		return keys
	}
	for own, server := range map[reflect.Type]reflect.Type{
		reflect.TypeFor[client.Cluster]():         reflect.TypeFor[wire.ClusterStatus](),
		reflect.TypeFor[client.ClusterMember]():   reflect.TypeFor[wire.ClusterMember](),
		reflect.TypeFor[client.ClusterSettings](): reflect.TypeFor[wire.ClusterSettings](),
		reflect.TypeFor[client.NodeApplied]():     reflect.TypeFor[wire.NodeApplied](),
	} {
		if diff := cmp.Diff(listKeys(server), listKeys(own)); diff != "" {
			t.Errorf("JSON keys of %v (-server +client):\n%s", own, diff)
		}
	}
}
