package version

import (
	"runtime/debug"
	"testing"
)

func TestDescribe(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		info *debug.BuildInfo
		want string
	}{
		{nil, "(unknown version)"},
		{&debug.BuildInfo{GoVersion: "go1.26.8"}, "development build, commit unknown, go1.26.8"},
		{&debug.BuildInfo{GoVersion: "go1.26.8", Main: debug.Module{Version: "(devel)"}}, "development build, commit unknown, go1.26.8"},
		{
			&debug.BuildInfo{GoVersion: "go1.26.8", Main: debug.Module{Version: "v1.2.3"}, Settings: []debug.BuildSetting{
				{Key: "vcs.revision", Value: "403573d"}, {Key: "vcs.modified", Value: "false"},
			}}, "v1.2.3, commit 403573d, go1.26.8",
		},
		{
			&debug.BuildInfo{GoVersion: "go1.26.8", Main: debug.Module{Version: "v1.2.3+dirty"}, Settings: []debug.BuildSetting{
				{Key: "vcs.revision", Value: "403573d"}, {Key: "vcs.modified", Value: "true"},
			}}, "v1.2.3+dirty, commit 403573d with uncommitted changes, go1.26.8",
		},
	} {
		if got := describe(tt.info); got != tt.want {
			t.Errorf("describe() = %q, want %q", got, tt.want)
		}
	}
}
