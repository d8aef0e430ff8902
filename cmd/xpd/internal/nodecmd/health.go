package nodecmd

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
)

// Health is the command xpd health, which checks whether a node or an edge can serve requests.
type Health struct {
	Address string        `required:"" env:"XPD_HEALTH_LISTEN,XPD_EDGE_HEALTH_LISTEN" placeholder:"ADDR" help:"The --health-listen address of the node or edge, such as 127.0.0.1:8301."`
	Timeout time.Duration `default:"3s" placeholder:"DURATION" help:"Maximum time to wait for the response."`
}

// Run requests /ready, and returns an error with the reason unless the response has status 200.
func (c *Health) Run(ctx context.Context, s command.Streams) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.Address+"/ready", nil)
	if err != nil {
		return fmt.Errorf("--address must be HOST:PORT: %w", err)
	}
	direct := http.Client{Transport: &http.Transport{DisableKeepAlives: true}} // Docker can set HTTP_PROXY in every container.
	response, err := direct.Do(request)
	if err != nil {
		return fmt.Errorf("not ready: %w", err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		reason, _ := io.ReadAll(io.LimitReader(response.Body, 1024)) // The status alone is enough to report.
		return fmt.Errorf("not ready: %s: %s", response.Status, strings.TrimSpace(string(reason)))
	}
	_, err = fmt.Fprintln(s.Out, "ready")
	return err
}
