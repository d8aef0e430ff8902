package shop

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

var (
	// guideStep matches a bash block, and the sample of its output if one follows.
	guideStep = regexp.MustCompile("(?s)```bash\n(.*?)```\n(?:\n```text\n(.*?)```)?")
	// varying matches what differs between runs: numbers with their signs, and the line breaks and column widths that depend on them.
	varying = regexp.MustCompile(`[\s<>=+-]*\d+(?:[.,]\d+)*|\s+`)
)

// The guide's commands work as they are printed, on other ports, and print the guide's samples.
func TestGuide(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	steps := guideStep.FindAllStringSubmatch(string(testkit.Must(os.ReadFile(checkoutDir+"/docs/first-experiment.md"))(t)), -1)
	if len(steps) < 3 || steps[0][1] != "make run\n" || steps[1][1] != "make shop\n" {
		t.Fatal("the guide must start with make run and make shop")
	}
	cluster, port := clustertest.Start(t, localcluster.Options{}, ""), pgtest.FreePorts(t, 1)[0]
	address := fmt.Sprint("127.0.0.1:", port)
	terminal := newShell(checkoutDir, "LOCAL_DIR="+cluster.Dir(), fmt.Sprint("SHOP_PORT=", port))
	shop := terminal.serve(t, address, "make", "shop")

	const separator = "=== end of step ==="
	var script strings.Builder
	for _, step := range steps[2:] {
		script.WriteString(step[1] + "echo '" + separator + "'\n")
	}
	usePorts := strings.NewReplacer("localhost:8301", strings.TrimPrefix(cluster.URLs()[0], "http://"), "localhost:8000", address)
	outputs := strings.Split(terminal.run(t, "bash", "-euc", usePorts.Replace(script.String())), separator+"\n")
	for i, step := range steps[2:] {
		t.Logf("$ %s%s", step[1], outputs[i])
		for part := range strings.SplitSeq(step[2], "...") {
			if !strings.Contains(varying.ReplaceAllString(outputs[i], ""), varying.ReplaceAllString(part, "")) {
				t.Errorf("the output of %q lacks this part of the guide's sample:\n%s", step[1], part)
			}
		}
	}

	// A second make shop keeps the shipped winner.
	shop.stop()
	terminal.serve(t, address, "make", "shop")
	for range 20 {
		b := newBrowser("http://" + address)
		if err := b.open(t.Context(), "/"); err != nil || !strings.Contains(b.page, "Free returns") {
			t.Fatalf("a new visitor does not see the shipped banner (%v):\n%s", err, b.page)
		}
	}
}

func TestMakeShop_withoutCluster(t *testing.T) {
	t.Parallel()
	output, err := newShell(checkoutDir, "LOCAL_DIR="+t.TempDir()).newCommand(t.Context(), "make", "shop").CombinedOutput()
	if err == nil || !strings.Contains(string(output), "Run make run in another terminal") {
		t.Errorf("make shop ended with %v, and did not say what to do:\n%s", err, output)
	}
}
