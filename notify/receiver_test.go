package notify_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/xpd-platform/xpd/notify"
)

func parseReceiver(t *testing.T, fields string) ([]notify.Receiver, error) {
	t.Helper()
	var value any
	if err := json.Unmarshal([]byte(`{"ops":`+fields+`}`), &value); err != nil {
		t.Fatal(err)
	}
	return notify.ParseReceivers(value)
}

func TestParseReceivers(t *testing.T) {
	t.Parallel()
	const mail = `"mail":"a@x.example, Ops <b@x.example>","from":"xpd@x.example",`
	to := []string{"<a@x.example>", `"Ops" <b@x.example>`}
	for fields, want := range map[string]notify.Receiver{
		`{"webhook":"https://x.example/a@b","secret":"s"}`: {Address: "https://x.example/a@b", Secret: "s"},
		`{"heartbeat":"alive.url"}`:                        {AddressKey: "alive.url"},
		`{"command":"logger -t xpd"}`:                      {Command: []string{"/bin/sh", "-c", "logger -t xpd"}},
		`{"command":["/opt/my pager"]}`:                    {Command: []string{"/opt/my pager"}},
		`{` + mail + `"server":"localhost:25"}`:            {To: to, TLS: "off"},
		`{` + mail + `"server":"m:465"}`:                   {To: to, TLS: "implicit"},
		`{` + mail + `"server":"m:587"}`:                   {To: to, TLS: "starttls"},
		`{` + mail + `"server":"m:25","tls":"false"}`:      {To: to, TLS: "off"},
	} {
		got, err := parseReceiver(t, fields)
		if diff := cmp.Diff([]notify.Receiver{want}, got, cmpopts.IgnoreFields(want, "Name", "Way", "About", "From", "Server")); diff != "" {
			t.Errorf("%s: %v\n%s", fields, err, diff)
		}
	}
	for fields, want := range map[string]string{
		`"https://x.example/SECRET"`:                                          "a name for the receiver",
		`{"slack":"https://x.example/SECRET"}`:                                "slack: expected the name of a credential",
		`{"webhook":"https://u:SECRET@x.example","secret":"s"}`:               "belongs in the credentials file",
		`{"webhook":"x.example/SECRET","secret":"s"}`:                         "begins with https://",
		`{"webhook":"https://x.example"}`:                                     "secret: is missing",
		`{"webhook":"https://x.example","secret":"whsec_SECRET"}`:             "secret: expected the name of a credential",
		`{"slack":"a","command":"b"}`:                                         "exactly one of",
		`{"slack":""}`:                                                        "is empty",
		`{"slack":"a","channel":"b"}`:                                         "channel: unknown field for a slack receiver",
		`{"slack":"a","about":["cluster","failover"]}`:                        "about: expected one or more of",
		`{` + mail + `"server":"m"}`:                                          "server: expected a host and a port",
		`{` + mail + `"server":"m:25","user":"u"}`:                            "both user and password",
		`{` + mail + `"server":"m:25","user":"u","password":"p","tls":"off"}`: "does not send a password",
	} {
		if _, err := parseReceiver(t, fields); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%s: %v, want %q", fields, err, want)
		}
	}
}
