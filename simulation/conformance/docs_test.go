package conformance

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// The SDK pages work as printed, from the offline installation to a purchase that the report counts.
//
//nolint:paralleltest // The pages share one report, and a second cluster would compete for the CPU.
func TestPages(t *testing.T) {
	cluster := clustertest.Start(t, localcluster.Options{}, "")
	api, err := cluster.Client()
	testkit.NoError(t, err)
	testkit.NoError(t, simulation.Install(t.Context(), api, simulation.Samples()))
	addresses := []string{"http://127.0.0.1:8310", startEdge(t, cluster).URL}
	for i, url := range cluster.URLs() {
		addresses = append(addresses, fmt.Sprint("localhost:", 8301+i), strings.TrimPrefix(url, "http://"))
		testkit.AwaitSuccess(t, "the check to pass", func(ctx context.Context) error { return checkServesSample(ctx, url) })
	}
	for _, page := range []struct {
		name   string
		buyers int64
	}{{"python", 1}, {"node", 1}, {"php-and-java", 2}} {
		t.Run(page.name, func(t *testing.T) {
			before := countBuyers(t.Context(), t, api)
			output := runPage(t, page.name, strings.NewReplacer(addresses...))
			if !regexp.MustCompile(`The button is (blue|green)\.`).MatchString(output) || regexp.MustCompile(`(?m)^xpd: `).MatchString(output) {
				t.Errorf("want a button and no message of the SDK, got:\n%s", output)
			}
			testkit.AwaitSuccess(t, "the check to pass", func(ctx context.Context) error {
				if added := countBuyers(ctx, t, api) - before; added != page.buyers {
					return fmt.Errorf("the report has %d more buyers, want %d; output:\n%s", added, page.buyers, output)
				}
				return nil
			})
		})
	}
}

func checkServesSample(ctx context.Context, url string) error {
	api, err := client.New([]string{url}, nil)
	if err != nil {
		return err
	}
	treatment, err := api.Treatment(ctx, user("probe"), "checkout_button")
	if err == nil && treatment.Treatment == "" {
		err = fmt.Errorf("%s has not loaded the sample experiment: %s", url, treatment.Reason)
	}
	return err
}

func countBuyers(ctx context.Context, t *testing.T, api *client.Client) (buyers int64) {
	t.Helper()
	report, err := api.Report(ctx, "checkout_button")
	testkit.NoError(t, err)
	for _, r := range report.Metrics[0].Results {
		buyers += r.Converted
	}
	return buyers
}

var (
	codeBlock = regexp.MustCompile("(?ms)^```(\\w+)\n(.*?)^```$")
	fileName  = regexp.MustCompile(`^(?:#|//|<\?php //) ([\w.-]+)\n`)
)

// runPage follows a page of docs/sdks in an empty directory beside a checkout, and returns the output. It saves each code
// block under the name in the block's first line, and runs the bash blocks in one shell.
func runPage(t *testing.T, name string, addresses *strings.Replacer) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/sdks/" + name + ".md")
	testkit.NoError(t, err)
	checkout, err := filepath.Abs("../..")
	testkit.NoError(t, err)
	dir := filepath.Join(t.TempDir(), "shop")
	testkit.NoError(t, os.Mkdir(dir, 0o700))
	testkit.NoError(t, os.Symlink(checkout, filepath.Join(dir, "../xpd")))

	var script strings.Builder
	var files []string
	for _, block := range codeBlock.FindAllStringSubmatch(addresses.Replace(string(page)), -1) {
		switch file := fileName.FindStringSubmatch(block[2]); {
		case block[1] == "bash":
			script.WriteString(block[2])
		case file == nil:
			t.Fatalf("the first line of this example does not name its file:\n%s", block[2])
		default:
			files = append(files, file[1])
			testkit.NoError(t, os.WriteFile(filepath.Join(dir, file[1]), []byte(block[2]), 0o600))
		}
	}
	for _, file := range files {
		if !strings.HasPrefix(file, "experiments.") && !strings.Contains(script.String(), file) { // The other files import experiments.
			t.Errorf("no command on the page runs %s", file)
		}
	}

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-ec", script.String())
	shell.Dir, shell.WaitDelay = dir, time.Second
	shell.Env = slices.DeleteFunc(os.Environ(), regexp.MustCompile(`^(XPD_|(?i:\w+_proxy=))`).MatchString)
	shell.Env = append(shell.Env, "PYTHONDONTWRITEBYTECODE=1",
		"PIP_NO_INDEX=1", "PIP_NO_CACHE_DIR=1", "npm_config_offline=true", "npm_config_update_notifier=false", "npm_config_cache="+t.TempDir())
	output, err := shell.CombinedOutput()
	if err != nil {
		t.Fatalf("the page's commands failed: %v\n%s", err, output)
	}
	return string(output)
}
