package tastes_test

import (
	"context"
	"io"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/tastes"
)

type bed struct {
	*localcluster.Cluster

	t       *testing.T
	binary  string
	service *client.Client
}

func startCluster(t *testing.T) *bed {
	t.Helper()
	c := clustertest.Start(t, localcluster.Options{}, "")
	service, err := client.NewWith(c.URLs(), client.Options{GiveUp: faulttest.Patience})
	testkit.NoError(t, err)
	return &bed{c, t, clustertest.Program(t, "xpd"), service}
}

// xpd runs a command, and fails the test unless the exit code is code and the output contains says.
func (b *bed) xpd(code int, command, says string) {
	b.t.Helper()
	cmd := exec.CommandContext(b.t.Context(), b.binary, append(strings.Fields(command), "--timeout=3m", "--server", strings.Join(b.URLs(), ","))...)
	cmd.Stdin = strings.NewReader("\ufefftea/1\r\n\r\nGröße 42, blau\r\n")
	out, _ := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), says) {
		b.t.Fatalf("xpd %s exits with %d, want %d and %q:\n%s", command, cmd.ProcessState.ExitCode(), code, says, out)
	}
}

// connect opens a session in xpd's database on a node.
func (b *bed) connect(id pgcluster.NodeID) *pgx.Conn {
	b.t.Helper()
	ctx := b.t.Context()
	admin, err := b.Admin(ctx, id)
	testkit.NoError(b.t, err)
	conf := admin.Config()
	conf.Database = "xpd"
	testkit.NoError(b.t, admin.Close(ctx))
	conn, err := pgx.ConnectConfig(ctx, conf)
	testkit.NoError(b.t, err)
	b.t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(ctx)) })
	return conn
}

func TestCluster(t *testing.T) { //nolint:paralleltest // the steps build on each other
	b := startCluster(t)
	b.xpd(0, "model", "No models exist")
	b.xpd(1, "model set empty --kind most_popular --every never", "no event of the type bought")
	b.xpd(0, "recommend c0 --model empty", "has not been trained yet")
	testkit.AwaitContext(t, "training that reads from a standby", func(ctx context.Context) bool { // Training skips a standby that lags.
		b.xpd(1, "model train empty", "the last training failed") //nolint:contextcheck // it has its own timeout
		primary, _ := b.Primary(ctx)
		_, figures := b.Get(ctx, primary, "/metrics")
		return strings.Contains(figures, `xpd_model_failing{model="empty"} 1`) && regexp.MustCompile(`long_reads_total{on="standby"} [1-9]`).MatchString(figures)
	})
	b.xpd(0, "model remove empty", "Deleted model empty")

	shown, err := tastes.Demo(t.Context(), b.service, tastes.Shop{Seed: 1, Customers: 2000, Shelves: 12, PerShelf: 40}, io.Discard)
	testkit.NoError(t, err)
	var text strings.Builder
	testkit.NoError(t, shown.Report.WriteText(&text))
	if shown.Report.Gist().Outcome != content.OutcomeWon || !strings.Contains(shown.Report.Answer, "on sales") {
		t.Errorf("the report names no winning model:\n%s", &text)
	}

	testModelCommands(b)
	testFailoverDuringTraining(b)
}

func testModelCommands(b *bed) {
	b.xpd(0, "recommend c0 --model als --item tea/2", "because of “tea/2”")
	b.xpd(1, "recommend c0 --model alz", `the model "alz" does not exist; the models are: als, bought_together, most_popular`)
	b.xpd(1, "model set mine", "kind")
	b.xpd(1, "model remove als", `is used by the experiment or flag "also_bought"`)
	b.xpd(1, "model set als --days 0", "at least 1")
	b.xpd(1, "recommend c0 --limit 0", "at least 1")
	b.xpd(1, "model exclude few tea/1 --models alz", `the model "alz" does not exist`)
	b.xpd(1, "model back als", "no version before")
	b.xpd(0, "model set most_popular --days 30", "serving  2")
	b.xpd(0, "model set most_popular --again-days 7 --no-wait", "most_popular")
	b.xpd(0, "model train most_popular", "the top-ten hit rate")
	b.xpd(0, "model show most_popular", "last 30 days")
	b.xpd(0, "model back most_popular", "the model was reverted")
	b.xpd(0, "model exclude few --only --file - --models most_popular", "all items except “tea/1”, “Größe 42, blau”")
	b.xpd(0, "model include few", "No exclusion rules exist")
	b.xpd(1, "model include few", `rule "few" does not exist`)
}

// testFailoverDuringTraining kills the training node while the training waits for a lock to read the events.
func testFailoverDuringTraining(b *bed) {
	t, ctx, models := b.t, b.t.Context(), b.service.Models()
	primary, err := b.Primary(ctx)
	testkit.NoError(t, err)
	_, err = b.connect(primary).Exec(ctx, `BEGIN; LOCK TABLE exclusion`)
	testkit.NoError(t, err)
	_, err = models.Train(ctx, client.ModelALS)
	testkit.NoError(t, err)
	testkit.AwaitContext(t, "training", func(ctx context.Context) bool {
		m, err := models.Get(ctx, client.ModelALS)
		return err == nil && m.Progress == "reading events"
	})
	testkit.NoError(t, b.KillNode(ctx, primary))
	answers := 0
	for _, m := range b.Members() {
		if m.ID == primary {
			continue
		}
		node, err := b.NodeClient(m.ID)
		testkit.NoError(t, err)
		testkit.AwaitContext(t, "next version on "+string(m.ID), func(ctx context.Context) bool {
			answers++
			answer, err := node.Models().Recommend(ctx, client.RecommendQuery{Unit: tastes.Shop{Shelves: 2}.Customer(answers).Unit, Model: client.ModelALS})
			if len(answer.Items) != 10 {
				t.Fatalf("%s answers %+v, %v", m.ID, answer, err)
			}
			return answer.Version == 2
		})
	}
	t.Logf("%d answers during the failover and the training", answers)
}
