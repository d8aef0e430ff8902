package repofile_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/repofile"
)

func TestFile_inDirectory(t *testing.T) {
	t.Parallel()
	for _, passphrase := range []string{"", "correct horse"} {
		f := repofile.File{Repository: pgcluster.Repository{Path: t.TempDir()}, Name: "note", Credentials: map[string]string{pgcluster.Passphrase: passphrase}}
		expect := func(f repofile.File, want string, wantErr error) {
			t.Helper()
			if got, err := f.Read(t.Context()); string(got) != want || !errors.Is(err, wantErr) {
				t.Errorf("with the passphrase %q, Read() = %q, %v, want %q, %v", passphrase, got, err, want, wantErr)
			}
		}
		expect(f, "", nil)
		if err := f.Write(t.Context(), []byte("hello")); err != nil {
			t.Fatal(err)
		}
		expect(f, "hello", nil)
		other := f
		other.Credentials = map[string]string{pgcluster.Passphrase: "another"}
		expect(other, "", repofile.ErrDamaged)
		for _, size := range []int64{26, 10, 0} {
			if err := os.Truncate(filepath.Join(f.Repository.Path, f.Name), size); err != nil {
				t.Fatal(err)
			}
			expect(f, "", repofile.ErrDamaged)
		}
	}
}
