package edge

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"
)

const reloadInterval = time.Second

// reloadPeriodically calls reload until ctx ends, and logs each new error once. name is the flag of the reloaded file.
func reloadPeriodically(ctx context.Context, logger *slog.Logger, name string, reload func() error) error {
	tick := time.NewTicker(reloadInterval)
	defer tick.Stop()
	for logged := ""; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		switch err := reload(); {
		case err == nil:
			logged = ""
		case err.Error() != logged:
			logged = err.Error()
			logger.ErrorContext(ctx, "could not reload a file; its previous content stays in use", "flag", name, "error", err)
		}
	}
}

// certificate is a server certificate that can be replaced while the edge runs.
type certificate struct {
	certFile, keyFile string
	current           atomic.Pointer[tls.Certificate]
}

func (c *certificate) reload() error {
	pair, err := tls.LoadX509KeyPair(c.certFile, c.keyFile)
	if err != nil {
		return fmt.Errorf("--tls-cert and --tls-key: %w", err)
	}
	c.current.Store(&pair)
	return nil
}

func (c *certificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	return c.current.Load(), nil
}
