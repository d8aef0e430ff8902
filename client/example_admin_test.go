package client_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/report/content"
)

// Import assignments that another system made, into an experiment that was started in xpd. The token needs the role
// ingest. Package csvimport does the same for whole files.
func ExampleClient_ImportAssignments() {
	result, err := connect().ImportAssignments(context.Background(), client.AssignmentImport{
		Experiment: "button", UnitType: "user", Exposed: true,
		Rows: []client.ImportedAssignment{
			{Unit: "ann", Treatment: "green", AssignedAt: time.Date(2026, 3, 1, 9, 30, 0, 0, time.UTC)},
			{Unit: "bob", Treatment: "blue"}, // the time defaults to the start of the run
		},
	})
	if err != nil {
		fmt.Println(err) // sending the batch again is safe
		return
	}
	fmt.Println(result.Inserted, "inserted,", result.Present, "already stored")
	for _, r := range result.Rejected {
		fmt.Println("row", r.Row, r.Reason)
	}
}

// Measure the combined effect of all experiments of a quarter, compared with the domain's holdout. The token needs the
// role experimenter.
func ExampleReports_Holdout() {
	report, err := connect().Reports().Holdout(context.Background(), content.HoldoutQuery{
		Domain: "checkout", From: "2026-01-01", To: "2026-04-01", TimeZone: "Europe/Berlin",
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(report.Answer)
}

// Read the cluster status that pgctl status shows. The token needs the role dba.
func ExampleClient_Cluster() {
	cluster, err := connect().Cluster(context.Background())
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, node := range cluster.Nodes {
		fmt.Println(node.ID, node.Role, node.State)
	}
	for _, finding := range cluster.Findings {
		fmt.Println(finding.Code, finding.Problem, finding.Do)
	}
}

// Unlike other calls, a change to the cluster is not safe to retry.
func ExampleClient_Switchover() {
	operation, err := connect().Switchover(context.Background(), "n2", "kernel update on n1")
	switch {
	case errors.Is(err, failover.ErrUncertain):
		fmt.Println("the switchover may have started: check the cluster status before you retry")
	case err != nil:
		fmt.Println("the switchover did not start:", err)
	default:
		fmt.Println("started as operation", operation.ID)
	}
}

// connect returns a client of a real cluster, so the examples that use it are only compiled.
func connect() *client.Client {
	c, err := client.NewWith([]string{os.Getenv("XPD_SERVER")}, client.Options{Token: os.Getenv("XPD_TOKEN")})
	if err != nil {
		panic(err)
	}
	return c
}
