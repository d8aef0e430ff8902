package courier_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/notify"
	"github.com/xpd-platform/xpd/notify/courier"
)

func TestTest_warnsAboutASecretWithoutPrefix(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	keys := courier.Keys(filepath.Join(t.TempDir(), "keys"))
	if err := os.WriteFile(string(keys), []byte("hex = 0123abcd\nstandard = whsec_aHVzaA==\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	tried := courier.New(courier.Options{
		Self: "n1", File: filepath.Join(t.TempDir(), "ledger"), Send: keys.Send, Check: keys.Check, Warn: keys.Warn, Logger: slog.New(slog.DiscardHandler),
		Receivers: []notify.Receiver{
			{Name: "a", Way: notify.WayWebhook, Address: server.URL, Secret: "hex"},
			{Name: "b", Way: notify.WayWebhook, Address: server.URL, Secret: "standard"},
			{Name: "c", Way: notify.WayHeartbeat, Address: server.URL},
		},
	}).Test(t.Context(), "")
	if got := tried[0]; got.Error != "" || !strings.Contains(got.Warning, "the secret hex does not start with whsec_") || strings.Contains(got.Warning, "0123") {
		t.Errorf("with a plain secret: %+v", got)
	}
	for _, got := range tried[1:] {
		if got.Error+got.Warning != "" {
			t.Errorf("without a plain secret: %+v", got)
		}
	}
}
