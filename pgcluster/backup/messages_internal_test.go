package backup

import (
	"os"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestReadFailure_keepsTheCauseOfAMultiLineError(t *testing.T) {
	t.Parallel()
	const (
		get = "ERROR: [042]: unable to get 000000050000000000000046:\n" +
			"       repo1: 15-1/0000000500000000/000000050000000000000046-f326ade60d621b827ff9ca6701403026d9c62bb7.zst "
		end = "\n2026-12-28 06:00:00.000 UTC [7] FATAL:  could not restore file \"000000050000000000000046\" from archive: exit code 200\n"
	)
	for output, want := range map[string]string{
		get + "[FormatError] unexpected eof in compressed data": "unexpected eof in compressed data",
		get + "[CryptoError] cipher header missing":             "cipher header missing",
		get + "[FileOpenError] Permission denied":               "Permission denied",

		"ERROR: [103]: no valid repository:\n       repo1: [HostConnectError] refused\n       HINT: is it up?": "refused HINT: is it up?",
	} {
		s := server{dir: t.TempDir()}
		if err := os.WriteFile(s.file("postgres.log"), []byte(output+end), 0o600); err != nil {
			t.Fatal(err)
		}
		// errorText shortens the error for the node's report, which XPD-D046 quotes.
		if got := errorText(s.readFailure()); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want the suffix %q", got, want)
		}
	}
}

func TestErrEmpty_mentionsTheMount(t *testing.T) {
	t.Parallel()
	if !strings.Contains(errEmpty.Error(), "check that the directory is mounted") {
		t.Error(errEmpty)
	}
}

func TestReached_namesTheTarget(t *testing.T) {
	t.Parallel()
	for target, want := range map[pgcluster.RestoreTarget]string{
		{}:          "Restored the data to the latest restorable point, from backup b.\n",
		{Name: "x"}: "Restored the data to restore point \"x\", from backup b.\n",
	} {
		if got := (Rescued{Target: target, Backup: pgcluster.Backup{Name: "b"}}).Reached(); got != want {
			t.Errorf("Reached() = %q, want %q", got, want)
		}
	}
}
