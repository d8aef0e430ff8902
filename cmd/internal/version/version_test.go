package version

import (
	"regexp"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
)

func TestPrintVersion(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	app := kong.Must(&struct{}{}, kong.Name("xpd"), kong.Writers(&out, &out))
	if err := printVersion(app); !Printed(err) {
		t.Fatal(err)
	}
	if want := regexp.MustCompile(`^xpd \d+(\.\d+)+, commit .+, go.+\n$`); !want.MatchString(out.String()) {
		t.Errorf("printed %q, want a match of %s", out.String(), want)
	}
}

func TestDescribe(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		info *debug.BuildInfo
		want string
	}{
		{nil, "0.6, commit unknown"},
		{&debug.BuildInfo{GoVersion: "go1.26.8"}, "0.6, commit unknown, go1.26.8"},
		{&debug.BuildInfo{GoVersion: "go1.26.8", Main: debug.Module{Version: "(devel)"}}, "0.6, commit unknown, go1.26.8"},
		{&debug.BuildInfo{GoVersion: "go1.26.8", Main: debug.Module{Version: "v0.0.0-20270103022125-1a2b3c4d5e6f"}}, "0.6, commit 1a2b3c4d5e6f, go1.26.8"},
		{&debug.BuildInfo{GoVersion: "go1.26.8", Main: debug.Module{Version: "v0.6.1-0.20270103022125-1a2b3c4d5e6f"}}, "0.6, commit 1a2b3c4d5e6f, go1.26.8"},
		{
			&debug.BuildInfo{GoVersion: "go1.26.8", Main: debug.Module{Version: "v0.0.0-20270103022125-1a2b3c4d5e6f"}, Settings: []debug.BuildSetting{
				{Key: "vcs.revision", Value: "1a2b3c4"}, {Key: "vcs.modified", Value: "false"},
			}}, "0.6, commit 1a2b3c4, go1.26.8",
		},
		{
			&debug.BuildInfo{GoVersion: "go1.26.8", Settings: []debug.BuildSetting{
				{Key: "vcs.revision", Value: "1a2b3c4"}, {Key: "vcs.modified", Value: "true"},
			}}, "0.6, commit 1a2b3c4 with uncommitted changes, go1.26.8",
		},
	} {
		if got := describe("0.6", tt.info); got != tt.want {
			t.Errorf("describe() = %q, want %q", got, tt.want)
		}
	}
}
