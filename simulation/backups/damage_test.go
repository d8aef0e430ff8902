package backups_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/faulttest"
)

// expectPeriodToEndAt checks that the only restorable period ends at a damaged file, and returns the end of the period.
func (b *bed) expectPeriodToEndAt(segment string) string {
	b.t.Helper()
	out, code := b.runProgram("pgctl", "", "backup", "list")
	end := regexp.MustCompile(`restorable period: .* to (\d.*Z)`).FindStringSubmatch(out)
	if code != 1 || end == nil || strings.Contains(out, "to now") || !strings.Contains(strings.Join(strings.Fields(out), " "), "damaged WAL file "+segment) {
		b.t.Fatalf("pgctl backup list exits with %d and does not end the period at the damaged file %s:\n%s", code, segment, out)
	}
	return end[1]
}

// Three files are damaged in different ways, from the newest to the oldest, and each is found in a different way.
func TestRepository_damagedWALEndsTheRestorablePeriod(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	b, repositories := startWithBackups(t, 1)
	b.pgctl("pause", "-y") // No backup closes the gap until the test resumes the schedule.
	b.awaitNextSecond()
	var segments, files, checksums []string
	for range 5 {
		b.awaitNextSecond()
		checksums = append(checksums, b.writeApp())
		segments = append(segments, b.switchWAL())
		files = append(files, b.awaitArchived(repositories[0], segments[len(segments)-1]))
	}
	intact := map[string]string{}
	for _, file := range files {
		intact[file] = b.readFile(file)
	}

	testkit.NoError(b.t, os.Truncate(files[3], 50))
	b.expect(exitFailed, []string{"backup", "test"}, segments[3], "damaged")
	b.expectPeriodToEndAt(segments[3])
	b.awaitFinding("XPD-D055", true)

	flipped := []byte(intact[files[2]])
	flipped[len(flipped)/2] ^= 0xff
	testkit.NoError(b.t, os.WriteFile(files[2], flipped, 0o600))
	dir := filepath.Join(b.baseDir, "look")
	b.expect(exitFailed, []string{"restore", "--latest", "--to", dir}, "WAL file "+segments[2]+" is damaged")
	b.expectPeriodToEndAt(segments[2])
	b.expect(0, []string{"restore", "--latest", "--cluster", "--dry-run"}, "warning: WAL file "+segments[2]+" is damaged")
	b.expectRestored(checksums[1], "--latest")

	testkit.NoError(b.t, os.Truncate(files[1], 0))
	b.expectPeriodToEndAt(segments[1])

	// A file counts as damaged only as long as it is damaged.
	for _, file := range files[1:3] {
		testkit.NoError(b.t, os.WriteFile(file, []byte(intact[file]), 0o600))
	}
	end := b.expectPeriodToEndAt(segments[3])
	b.expect(exitFailed, []string{"restore", "--cluster", "--dry-run", "--at", b.awaitNextSecond()}, "damaged WAL file "+segments[3])

	resumed := time.Now()
	b.pgctl("resume")
	b.awaitRun(pgcluster.JobFull, resumed)
	b.awaitFinding("XPD-D055", false)
	b.awaitFinding("XPD-D056", true)
	b.expect(0, []string{"backup", "list"}, "to "+end, "to now", segments[3])
}
