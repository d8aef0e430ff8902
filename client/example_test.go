package client_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/clienttest"
)

// How a shop makes its client, once.
func ExampleNewWith() {
	c, err := client.NewWith([]string{"http://10.0.0.1:8300", "http://10.0.0.2:8300", "http://10.0.0.3:8300"}, client.Options{
		GiveUp:         300 * time.Millisecond, // a page shows its default then
		KeepTreatments: 10 * time.Second,
		Strict:         true, // misspelt experiments are errors
	})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return
	}
	_ = c
}

// What a page does.
func ExampleClient_Treatment() {
	c, ctx := shop(), context.Background()
	visitor := client.Unit{Type: "user", ID: "u2"}

	button, err := c.Treatment(ctx, visitor, "button")
	if errors.Is(err, client.ErrUnavailable) {
		fmt.Fprintln(os.Stderr, "the page is as without experiments:", err)
	}
	fmt.Println(button.StringOr("colour", "blue"), button.IntOr("columns", 3))

	// Once the visitor sees it. Only those count in the report.
	if _, err := c.Expose(ctx, visitor, time.Time{}, "button"); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	// Output: green 4
}

// No page waits for its exposures and events.
func ExampleRecorder() {
	c, visitor := shop(), client.Unit{Type: "user", ID: "u2"}
	events := client.NewRecorder(c, client.RecorderOptions{}) // OpenRecorder also survives a crash

	button, _ := c.Treatment(context.Background(), visitor, "button")
	fmt.Println(button.StringOr("colour", "blue"), events.Expose(visitor, button))

	total := int64(1999) // cents
	err := events.Record(client.Event{
		Unit: visitor, Type: "purchase", ItemsTotal: &total, Currency: "EUR",
	})
	fmt.Println(err)

	// When the shop ends.
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	fmt.Println(events.Close(ctx))
	// Output:
	// green <nil>
	// <nil>
	// <nil>
}

// The shop's server lets a page ask and report for its visitor, and for nobody else.
func ExampleSignUnit() {
	const key = "shop:5f0c"             // from xpd token signing-key
	expires := time.Unix(1767225600, 0) // in a shop: time.Now().Add(12 * time.Hour)

	token, err := client.SignUnit(key, expires, client.Unit{Type: "user", ID: "ann"})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return
	}
	fmt.Println("Authorization: Bearer", token)
	// Output: Authorization: Bearer shop:1767225600:user:616e6e:c6c393b5fd33192c7a645652df6e14bf031d6472b00b1aec5a210fb588a364f3
}

// shop returns a client of an xpd in memory, so that the examples run.
func shop() *client.Client {
	xpd := clienttest.New()
	xpd.Assign("button", "green", map[string]any{"colour": "green", "columns": 4})
	return xpd.Client(client.Options{})
}
