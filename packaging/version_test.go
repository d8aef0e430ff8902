package packaging_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/released"
)

const (
	packageScript = "scripts/package.sh"
	numberFile    = "cmd/internal/version/number.txt"
)

// apt must see the current package as an upgrade of the package that each earlier release's own script builds.
func TestPackageVersion_upgradesEarlierReleases(t *testing.T) {
	t.Parallel()
	current := newRepository(t)
	current.commit("2020-01-01T00:00:00Z") // The release number must decide, whatever the time of the commit.
	version := current.packageVersion()

	source, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(source, ".git")); err != nil {
		t.Skipf("this checkout has no Git history: %v", err)
	}
	history := newRepository(t)
	history.run("git", "clone", "--quiet", "--shared", "--no-checkout", "--no-tags", source, "clone")
	history.dir = filepath.Join(history.dir, "clone")
	for _, r := range released.All()[1:] { // Release 0.1 has no package.
		if history.command("git", "cat-file", "-e", r.Commit).Run() != nil {
			t.Skipf("this checkout does not contain the released commit %s: run git fetch --unshallow", r.Commit)
		}
		history.run("git", "update-ref", "--no-deref", "HEAD", r.Commit)
		history.run("git", "checkout", "--quiet", r.Commit, "--", packageScript)
		if history.run("git", "ls-tree", r.Commit, numberFile) != "" { // Releases before 0.6 have no such file.
			history.run("git", "checkout", "--quiet", r.Commit, "--", numberFile)
		}
		expectUpgrade(t, history.packageVersion(), version)
	}
}

func TestPackageVersion_increasesWithEveryCommit(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	r.write(numberFile, "0.6\n")
	r.commit("2027-01-03T10:00:00Z")
	previous := r.packageVersion()
	if want := "0.6+20270103100000.1.g" + r.run("git", "rev-parse", "--short", "HEAD"); previous != want {
		t.Errorf("the version is %s, want %s", previous, want)
	}
	commitAndCompare := func(date string) {
		t.Helper()
		r.commit(date)
		next := r.packageVersion()
		expectUpgrade(t, previous, next)
		previous = next
	}
	for range 10 { // A rebase gives many commits the same time, and their hashes are in no order.
		commitAndCompare("2027-01-03T10:00:00Z")
	}
	commitAndCompare("2027-01-03T02:00:01-08:00")
	for _, number := range []string{"0.6.1", "0.7", "0.10", "1.0"} {
		r.write(numberFile, number+"\n")
		commitAndCompare("2027-01-01T00:00:00Z")
	}
}

func TestPackageVersion_tagsAndArgument(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	r.write(numberFile, "0.6\n")
	r.commit("2027-01-03T10:00:00Z")
	untagged := r.packageVersion()
	expect := func(want string, args ...string) {
		t.Helper()
		if got := r.packageVersion(args...); got != want {
			t.Errorf("with the tags %q and the arguments %q, the version is %s, want %s", r.run("git", "tag"), args, got, want)
		}
	}
	expect(untagged, "") // make passes an empty argument
	r.run("git", "tag", "v0.6")
	expect(untagged)
	r.run("git", "tag", "v1.2.3")
	expect("1.2.3")
	expect("2.0.0", "v2.0.0")
}

// The compatibility page is the only page that maps the commits of releases to their numbers.
func TestReleases_areOnTheCompatibilityPage(t *testing.T) {
	t.Parallel()
	page := readSource(t, "docs/reference/compatibility.md")
	rows := []string{"| " + strings.TrimSpace(readSource(t, numberFile)) + " | "}
	for _, r := range released.All() {
		rows = append(rows, "| "+r.Version+" | "+r.Commit[:7])
	}
	for _, row := range rows {
		if !strings.Contains(page, "\n"+row) {
			t.Errorf("the table of releases has no row that starts with %q", row)
		}
	}
}

// expectUpgrade checks that dpkg sorts the version next above the version installed.
func expectUpgrade(t *testing.T, installed, next string) {
	t.Helper()
	if _, err := exec.LookPath("dpkg"); err != nil {
		t.Skip("dpkg is not installed")
	}
	t.Logf("%s to %s", installed, next)
	// dpkg only warns about some invalid versions, so any output is a failure too.
	out, err := exec.CommandContext(t.Context(), "dpkg", "--compare-versions", installed, "lt", next).CombinedOutput()
	if err != nil || len(out) > 0 {
		t.Errorf("%s is not an upgrade of %s: %v %s", next, installed, err, out)
	}
}

func readSource(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", file))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// repository is a temporary Git repository that ignores the caller's Git configuration.
type repository struct {
	t   *testing.T
	dir string
	env []string
}

// newRepository returns a repository that has the current package script and release number, and no commit.
func newRepository(t *testing.T) *repository {
	t.Helper()
	r := &repository{t: t, dir: t.TempDir()}
	r.env = []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1", "GIT_CONFIG_GLOBAL=" + filepath.Join(r.dir, "gitconfig")}
	r.write("gitconfig", "[user]\nname = Test\nemail = test@xpd.invalid\n[safe]\ndirectory = *\n")
	r.write(packageScript, readSource(t, packageScript))
	r.write(numberFile, readSource(t, numberFile))
	r.run("git", "init", "--quiet")
	return r
}

func (r *repository) write(file, text string) {
	r.t.Helper()
	path := filepath.Join(r.dir, file)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		r.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		r.t.Fatal(err)
	}
}

func (r *repository) command(name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(r.t.Context(), name, args...)
	cmd.Dir, cmd.Env, cmd.Stderr = r.dir, r.env, r.t.Output()
	return cmd
}

// run runs a program in the repository and returns the program's trimmed output.
func (r *repository) run(name string, args ...string) string {
	r.t.Helper()
	out, err := r.command(name, args...).Output()
	if err != nil {
		r.t.Fatalf("%s %q: %v", name, args, err)
	}
	return strings.TrimSpace(string(out))
}

func (r *repository) commit(date string) {
	r.t.Helper()
	r.run("env", "GIT_COMMITTER_DATE="+date, "git", "commit", "--quiet", "--allow-empty", "--message", "Change")
}

// untilVersion matches the part of a package script that determines the version. The rest of the script builds the binaries.
var untilVersion = regexp.MustCompile(`(?s)^.*?\nexport VERSION=[^\n]*\n`)

// packageVersion returns the version that the repository's package script gives to the packages.
func (r *repository) packageVersion(args ...string) string {
	r.t.Helper()
	script, err := os.ReadFile(filepath.Join(r.dir, packageScript))
	if err != nil {
		r.t.Fatal(err)
	}
	start := untilVersion.Find(script)
	if start == nil {
		r.t.Fatalf("%s does not export VERSION", packageScript)
	}
	const versionScript = "scripts/print-version.sh"
	r.write(versionScript, string(start)+`echo "$VERSION"`)
	return r.run("bash", append([]string{versionScript}, args...)...)
}
