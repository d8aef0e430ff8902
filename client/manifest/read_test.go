package manifest_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client/manifest"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/targeting"
)

const shop = `# what the shop tries
layers:
  - {key: page, unit_type: user}
segments:
  - key: staff
    rule: email.endsWith("@shop.example")
experiments:
  - key: button
    layer: page
    slots: [{from: 0, to: 5000}]
    eligible: '!segment("staff")'
    start: 2026-05-04T08:00:00Z
    treatments:
      - &blue {key: blue, control: true, weight: 1, values: {button: blue, ratio: 1.0, columns: 4, on: yes}}
      - key: green
        weight: 1
        values: {button: green, ratio: 1.5, columns: 16, on: "no"}
    state: running
`

func writeFiles(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestRead(t *testing.T) {
	t.Parallel()
	crlf := "\ufeff" + strings.ReplaceAll(shop, "\n", "\r\n")
	for name, text := range map[string]string{"LF": shop, "CRLF with a byte order mark": crlf} {
		dir := writeFiles(t, map[string]string{"a/shop.yaml": text, ".git/x.yaml": "nonsense", "README.md": "nonsense"})
		got, problems := manifest.Read([]string{dir}, targeting.Rules())
		if len(problems) > 0 {
			t.Fatalf("%s: %v", name, problems)
		}
		if len(got.Layers) != 1 || len(got.Segments) != 1 || len(got.Experiments) != 1 {
			t.Fatalf("%s: read %+v", name, got)
		}
		e := got.Experiments[0]
		want := map[string]experiment.Value{
			"button": experiment.StringValue("green"), "ratio": experiment.FloatValue(1.5),
			"columns": experiment.IntValue(16), "on": experiment.StringValue("no"),
		}
		if diff := cmp.Diff(want, e.Treatments[1].Values); diff != "" {
			t.Errorf("%s: values (-want +got):\n%s", name, diff)
		}
		if e.State != experiment.StateRunning || e.Start == nil || e.Treatments[0].Values["ratio"] != experiment.FloatValue(1) {
			t.Errorf("%s: read %+v", name, e)
		}
	}
}

// Read reports all errors at once, each with its line number.
func TestRead_problems(t *testing.T) {
	t.Parallel()
	tests := map[string]struct{ old, new, want string }{
		"negative weight":       {"weight: 1\n", "weight: -1\n", "shop.yaml:16: treatments[1].weight: must be between"},
		"a weight is text":      {"weight: 1\n", "weight: one\n", "shop.yaml:16: treatments.weight:"},
		"unknown field":         {"layer: page", "layr: page", "shop.yaml:9: layr:"},
		"invalid time":          {"2026-05-04T08:00:00Z", "tomorrow", "shop.yaml:12: start:"},
		"invalid rule":          {`'!segment("staff")'`, `country = "DE"`, "shop.yaml:11: eligible:"},
		"invalid filter":        {"state: running", "metrics: [{key: m, kind: count, event: view, filter: 'a.contains(\"b\")'}]", "shop.yaml:18: metrics[0].filter: line 1"},
		"unknown state":         {"state: running", "state: walking", "shop.yaml:18: state: unknown value"},
		"a single experiment":   {"experiments:", "key: button\nvariants:", "shop.yaml:7: treatments: is required"},
		"unknown top-level key": {"experiments:", "experiment:", "shop.yaml:7: experiment: is not a valid key: use layers, domains"},
		"invalid segment rule":  {`email.endsWith("@shop.example")`, "email.endsWith(", "shop.yaml:6: rule:"},
		"duplicate segment":     {"  - key: staff\n", "  - key: staff\n  - key: staff\n", "shop.yaml:6: key: segment staff is already declared in"},
		"invalid YAML":          {"layers:\n", "layers: [\n", "shop.yaml:"},
		"a tab":                 {"    layer: page", "\tlayer: page", "shop.yaml:"},
		"duplicate key":         {"    layer: page", "    key: b\n    layer: page", "shop.yaml:9: the key key appears twice"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if !strings.Contains(shop, tt.old) {
				t.Fatalf("%q is not in the sample", tt.old)
			}
			dir := writeFiles(t, map[string]string{"shop.yaml": strings.Replace(shop, tt.old, tt.new, 1)})
			_, problems := manifest.Read([]string{dir}, targeting.Rules())
			var all []string
			for _, p := range problems {
				all = append(all, strings.TrimPrefix(p.Error(), dir+"/"))
			}
			if len(all) == 0 || !strings.HasPrefix(all[0], tt.want) {
				t.Errorf("problems: %q, want %q", all, tt.want)
			}
		})
	}
}

// An error reports its own line number, however deeply the field is nested.
func TestRead_errorLineNumbers(t *testing.T) {
	t.Parallel()
	const head = "key: a\nlayer: page\nslots: []\ntreatments:\n  - {key: old, control: true, weight: 1}\n  - key: new\n"
	for rest, want := range map[string]string{
		"    wieght: 1\n": "7: wieght: unknown field",
		"    weight: 1\nmetrics:\n  - key: m\n    weight: 1\n":                        "10: weight: unknown field",
		"    weight: 1\n    kind: a\nmetrics:\n  - {key: m, kind: count, event: e}\n": "8: kind: unknown field",
		"    weight: 1\ndescription: new: better\n":                                   "8: unexpected colon",
		"    weight: 1\n\tvalues: {a: 1}\n":                                           "8: the line is indented with a tab",
		"    weight:\u00a01\n":                                                        "7: the line contains a no-break space",
		"\u00a0\u00a0\u00a0\u00a0weight: 1\n":                                         "7: the line contains a no-break space",
	} {
		_, problems := manifest.Read([]string{writeFiles(t, map[string]string{"x.yaml": head + rest})}, nil)
		if len(problems) != 1 || !strings.Contains(problems[0].Error(), "x.yaml:"+want) {
			t.Errorf("%q: %v, want %s", rest, problems, want)
		}
	}
}

func TestParse_findsTheExportMarker(t *testing.T) {
	t.Parallel()
	const marked = manifest.ExportMarker + " Remove this line to maintain the file by hand.\n"
	const a, b = "flags:\n  - key: a\n    default: 1\n", "flags:\n  - key: b\n    default: 1\n"
	utf16 := []byte{0xff, 0xfe}
	for _, r := range marked + a {
		utf16 = append(utf16, byte(r), 0)
	}
	for _, text := range []string{
		marked + a, "\ufeff" + strings.ReplaceAll(marked+a, "\n", "\r\n"), string(utf16), "# Licence\n\n" + marked + "\n" + a, marked + "---\n" + a,
		marked + a + "---\n" + b, b + "\n---\n" + marked + a, "# skipped: flag c\n---\n" + marked + a, b + "---\n" + marked + "\n" + a,
		strings.ReplaceAll(b+"---\n"+marked+a, "\n", "\r\n"),
	} {
		if set, problems := manifest.Parse("f.yaml", []byte(text), nil); len(problems) > 0 || strings.Join(set.Exported, ",") != "flag a" {
			t.Errorf("%q: exported %q, problems %v, want flag a", text, set.Exported, problems)
		}
	}
}
