package endpoints_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// TestDrivers takes pgx, psycopg and JDBC through each kind of change of primary, with sslmode=verify-full. The long drain
// timeout makes the result independent of the machine's speed.
func TestDrivers(t *testing.T) { //nolint:paralleltest // clusters that compete for the CPU miss their deadlines
	c, network := startInNamespaces(t, "--endpoint-drain=30s")
	testkit.NoError(t, checkLogin(t.Context(), strings.Replace(c.shopDSN("n1", pooled), "verify-full", "disable", 1), "SSL required"))
	writers := slices.Concat(c.startDrivers(t, pooled), c.startDrivers(t, primary))
	awaitProgress(t, writers)
	for _, m := range c.Members() {
		writers = append(writers, c.startPgx(t, pooled, c.shopDSN(m.ID, pooled)))
	}
	for _, w := range writers {
		w.takeResults() // A JVM that is starting can exceed the connect timeout.
	}

	t.Log("a switchover waits for an open transaction")
	c.awaitHealthy(t)
	open := connect(t, c.shopDSN("n3", pooled))
	execSQL(t, open, "BEGIN", "INSERT INTO orders VALUES ('open', 1)")
	switched := make(chan error, 1)
	runInBackground(t, func() {
		_, err := c.tryPgctl(t.Context(), t, "switchover", "--yes")
		switched <- err
	})
	c.awaitOutput(t, "status", "paused")
	execSQL(t, open, "INSERT INTO orders VALUES ('open', 2)", "COMMIT")
	testkit.NoError(t, <-switched)
	c.awaitHealthy(t)
	checkNoPooledErrors(t, writers)

	t.Log("rolling restart")
	c.pgctl(t, "restart", "--all", "--yes")
	c.awaitHealthy(t)
	checkNoPooledErrors(t, writers)

	t.Log("crash")
	testkit.NoError(t, c.KillPostgres(c.status.Primary))
	c.awaitNewEpoch(t)
	awaitProgress(t, writers)
	c.awaitHealthy(t)

	t.Log("partition")
	// These writers have no timeout, so they continue only if the endpoints drop their connections to the isolated primary.
	survivors := slices.Concat(writers[:6], []*writer{
		c.startPgx(t, pooled, c.shopDSN(c.otherNode(), pooled)), c.startPgx(t, primary, c.shopDSN(c.otherNode(), primary)),
	})
	awaitProgress(t, survivors)
	testkit.NoError(t, network.Isolate(t.Context(), c.status.Primary))
	c.awaitNewEpoch(t)
	awaitProgress(t, survivors)
	awaitLogin(t, c.shopDSN(c.status.Primary, pooled)+"&connect_timeout=1", "connection refused")
	testkit.NoError(t, network.Heal(t.Context()))
	c.awaitHealthy(t)
	awaitProgress(t, writers)
	c.checkNothingLost(t, slices.Concat(writers, survivors))
}

func TestCertificateRenewal(t *testing.T) { //nolint:paralleltest // see TestDrivers
	faulttest.Slow(t)
	c := startCluster(t, localcluster.Options{Secure: true})
	session := connect(t, c.shopDSN("n1", primary))
	execSQL(t, session, "CREATE TEMP TABLE cart ()")
	writers := []*writer{c.startPgx(t, pooled, c.shopDSN("n1", pooled))}
	readCertificate := func(kind pgcluster.EndpointKind) *x509.Certificate {
		return connect(t, c.shopDSN("n1", kind)).PgConn().Conn().(*tls.Conn).ConnectionState().PeerCertificates[0]
	}
	old := readCertificate(pooled)
	testkit.NoError(t, c.RenewCertificates(t.Context()))
	for _, kind := range pgcluster.EndpointKinds() {
		awaitLogin(t, c.shopDSN("n1", kind), "")
		testkit.AwaitSuccess(t, "the endpoint has the new certificate", func(context.Context) error {
			if readCertificate(kind).Equal(old) {
				return errors.New("the certificate is unchanged")
			}
			return nil
		})
	}
	execSQL(t, session, "TABLE cart")
	checkNoPooledErrors(t, writers)
}
