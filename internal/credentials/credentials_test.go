package credentials_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/credentials"
)

func TestParse(t *testing.T) {
	t.Parallel()
	const key = "se#cr=et: x"
	for text, refusal := range map[string]string{
		"a = " + key:                            "",
		"\ufeff# ours\r\n\r\na=" + key + "\r\n": "",
		"  a: '" + key + "'\t\rb = \"\"":        "",
		"":                                      "empty or missing, but must define a",
		"a =":                                   "keys does not define a",
		"b = 1\n" + key:                         "line 2: expected NAME = KEY",
		"a = 1\na = " + key:                     "line 2: an earlier line already defines a credential with this name",
		"\xff\xfea\x00=\x00":                    "in UTF-8",
	} {
		var got map[string]string
		f, err := credentials.Parse("keys", []byte(text))
		if err == nil {
			got, err = f.Get("a")
		}
		switch {
		case refusal == "" && got["a"] != key:
			t.Errorf("%q gives %q, %v", text, got, err)
		case refusal != "" && (err == nil || !strings.Contains(err.Error(), refusal) || strings.Contains(err.Error(), "se#")):
			t.Errorf("%q gives %v, want %q", text, err, refusal)
		}
	}
}
