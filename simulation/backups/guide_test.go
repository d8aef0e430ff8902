package backups_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/s3test"
)

// guideCommands returns the code blocks under a heading of the pages on backups and on restoring.
func (b *bed) guideCommands(heading string) []string {
	b.t.Helper()
	pages := b.readFile("../../docs/operations/backups.md") + b.readFile("../../docs/operations/restoring.md")
	_, section, _ := strings.Cut(pages, "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	blocks := regexp.MustCompile(`(?m)(^    .*\n)+`).FindAllString(section, -1)
	if len(blocks) == 0 {
		b.t.Fatalf("the guide has no commands under %q", heading)
	}
	return blocks
}

// The test deletes a whole repository in a versioned bucket, as a host's credentials can, and follows the guide.
func TestGuide_recoveringADeletedS3Repository(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	if os.Getenv("XPD_PG") != "" {
		t.Skip("the chroots have no AWS CLI: make backups without PG runs this test")
	}
	if _, err := exec.LookPath("aws"); err != nil {
		t.Skip("the AWS CLI is not installed: make backups installs it")
	}
	s3 := s3test.StartVersioned(t, "127.0.0.1")
	b := newBed(t, localcluster.Options{Settings: []string{"archive_mode=on"}}).start()
	runWithAWS := func(commands string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "bash", "-euc", `aws() { command aws --endpoint-url "https://$ENDPOINT" "$@"; }`+"\n"+commands)
		cmd.Env = []string{
			"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "ENDPOINT=" + s3.Endpoint, "AWS_CA_BUNDLE=" + s3.CA, "AWS_EC2_METADATA_DISABLED=true",
			"AWS_ACCESS_KEY_ID=" + s3test.ID, "AWS_SECRET_ACCESS_KEY=" + s3test.Secret, "AWS_DEFAULT_REGION=us-east-1",
		}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s%v\n%s", commands, err, out)
		}
	}
	runWithAWS("aws s3api put-bucket-versioning --versioning-configuration Status=Enabled --bucket " + s3test.Bucket)
	b.installApp()
	b.pgctl("backup", "set", "-y", "--test-every=0", "--repository", s3.URL("shop"), "--repository-ca", s3.CA)
	b.awaitRun(pgcluster.JobFull, time.Time{})
	want := b.writeApp()
	b.pgctl("restore", "--cluster", "--latest", "--dry-run")

	runWithAWS("aws s3 rm --recursive s3://" + s3test.Bucket + "/shop/")
	b.expect(1, []string{"backup", "list"}, "cannot read the repository")
	runWithAWS(strings.ReplaceAll(b.guideCommands("Recovering a deleted S3 repository")[0], "BUCKET", s3test.Bucket))
	b.awaitArchived(filepath.Join(s3.Files, "shop"), b.switchWAL())
	b.expectRestored(want, "--latest")
	b.expectNoGap()
}
