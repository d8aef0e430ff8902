package pgcluster_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestHideKeys(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]string{
		`AWS_SECRET_ACCESS_KEY=a/b+c wal-g wal-push %p`:  `AWS_SECRET_ACCESS_KEY=# wal-g wal-push %p`,
		`PGPASSWORD='a b' x; TOKEN="c d" y`:              `PGPASSWORD=# x; TOKEN=# y`,
		`az upload --account-key abc== --file %p`:        `az upload --account-key # --file %p`,
		`pgbackrest --repo1-cipher-pass=abc`:             `pgbackrest --repo1-cipher-pass=#`,
		`curl -T %p ftp://ann:abc@host/%f`:               `curl -T %p ftp://ann:#@host/%f`,
		`curl -u ann:abc -H "Authorization: Bearer abc"`: `curl -u ann:# -H "Authorization: Bearer #"`,
		`azcopy cp %p "https://host/%f?sig=abc&sp=w"`:    `azcopy cp %p "https://host/%f?sig=#&sp=w"`,
		`sshpass -p abc scp %p ann@host:wal`:             `sshpass -p # scp %p ann@host:wal`,
		`rsync --password-file=/etc/p %p host::wal`:      `rsync --password-file=/etc/p %p host::wal`,
		`test ! -f /wal/%f && cp -p %p /wal/%f`:          `test ! -f /wal/%f && cp -p %p /wal/%f`,
	} {
		want = strings.ReplaceAll(want, "#", pgcluster.Hidden)
		for text, want := range map[string]string{command: want, strconv.Quote(command): strconv.Quote(want), want: want} {
			if got := pgcluster.HideKeys(text); got != want {
				t.Errorf("HideKeys(%s) = %s, want %s", text, got, want)
			}
		}
	}
}
