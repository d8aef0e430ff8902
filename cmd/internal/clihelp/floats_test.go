package clihelp_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/cmd/internal/clihelp"
)

func TestOptions_refuseAmbiguousNumbers(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"6.000": "enter 6000 or 6", "100.000": "enter 100000 or 100", "-1.125": "enter -1125 or -1.1250", "+2.500": "enter 2500 or 2.5",
		"6000": "6000", "0.125": "0.125", "1.1250": "1.125", "1000.125": "1000.125", "6.00": "6", "1.5e3": "1500",
	} {
		for _, arg := range []string{"--mean=", "--sd=", "--weights=a="} {
			c := struct {
				Mean    float64
				SD      *float64 `name:"sd"`
				Weights map[string]float64
			}{}
			_, err := kong.Must(&c, clihelp.Options("")...).Parse([]string{arg + text})
			if c.SD != nil {
				c.Mean = *c.SD
			}
			got := fmt.Sprint(c.Mean + c.Weights["a"])
			if strings.HasPrefix(want, "enter") && err == nil || !strings.HasPrefix(want, "enter") && got != want {
				t.Errorf("%s%s: got %s, %v, want %s", arg, text, got, err, want)
			}
		}
		if err := clihelp.CheckUnambiguous(text); err != nil && !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}
