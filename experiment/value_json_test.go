package experiment_test

import (
	"encoding/json"
	"fmt"
	"math/big"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
)

func TestJSONValue_canonicalText(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		" { \"b\": [1.0, 1e2, -0.0, 1.50],\n\"a\": null } ":   `{"a":null,"b":[1,100,0,1.5]}`,
		`[12345678901234567890123, 0.10000000000000000001]`:   `[12345678901234567890123,0.10000000000000000001]`,
		`["\u00e4\/", "<b>&", "a\nb", {}, [], true, "1.0"]`:   `["ä/","<b>&","a\nb",{},[],true,"1.0"]`,
		strings.Repeat("[", 16) + strings.Repeat("]", 16):     strings.Repeat("[", 16) + strings.Repeat("]", 16),
		`{"a": [1, "` + strings.Repeat("x", 16384-12) + `"]}`: `{"a":[1,"` + strings.Repeat("x", 16384-12) + `"]}`,
	} {
		v, err := experiment.FlagJSON.ParseValue("value", text)
		if err != nil || v.Literal() != want {
			t.Errorf("%.70s became %.70s with the error %v, want %.70s", text, v.Literal(), err, want)
		}
		encoded, _ := json.Marshal(v)
		var decoded experiment.Value
		if err := json.Unmarshal(encoded, &decoded); err != nil || decoded != v || decoded.Any() != v.Any() {
			t.Errorf("%.70s changed to %.70s in a round trip, with the error %v", want, decoded.Literal(), err)
		}
	}
}

func TestJSONValue_invalid(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`{"a": 1, "\u0061": 2}`: `the key "a" twice`,
		`["\u0000"]`:            "NUL",
		`[1e400]`:               "outside the range",
		`[1e-400]`:              "outside the range",
		"[0." + strings.Repeat("0", 9999) + "1e100000000000]": "more than 400 characters",
		strings.Repeat("[", 17) + strings.Repeat("]", 17):     "at most 16 levels",
		`{"a": [1, "` + strings.Repeat("x", 16384-11) + `"]}`: "at most 16384 bytes",
		"[" + strings.Repeat("1e300,", 100) + "1]":            "at most 16384 bytes",
		"{\n'a': 1}": "in line 2",
		`{"a": 1`:    "not valid JSON",
		"null":       "must be a JSON object or array",
		"7":          "must be a JSON object or array",
		"":           "must be a JSON object or array",
	} {
		if _, err := experiment.FlagJSON.ParseValue("value", text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.70s gave the error %v, want %q", text, err, want)
		}
	}
}

// Two spellings of a number are equal values if and only if they are the same rational number.
func TestJSONValue_numbersAreExact(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	valueOf := map[string]experiment.Value{} // by rational number
	for range 3000 {
		pick := func(options ...string) string { return options[rng.IntN(len(options))] }
		text := pick("", "-") + pick("0", "1", "10", "15", "900719925474099301") + pick("", ".0", ".5", ".050", ".00000000000000000001") +
			pick("", fmt.Sprintf("e%d", rng.IntN(7)-3), fmt.Sprintf("E%+03d", rng.IntN(61)-30))
		v, err := experiment.JSONValue([]json.Number{json.Number(text)})
		if err != nil {
			t.Fatal(err)
		}
		want, _ := new(big.Rat).SetString(text)
		if got, ok := new(big.Rat).SetString(strings.Trim(v.Literal(), "[]")); !ok || got.Cmp(want) != 0 {
			t.Fatalf("%s became %s", text, v.Literal())
		}
		if earlier, ok := valueOf[want.String()]; ok && earlier != v {
			t.Fatalf("%s became %s, but an equal number became %s", text, v.Literal(), earlier.Literal())
		}
		valueOf[want.String()] = v
	}
}
