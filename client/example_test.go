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

// Create the client once, when the application starts.
func ExampleNewWith() {
	c, err := client.NewWith([]string{"http://10.0.0.1:8300", "http://10.0.0.2:8300", "http://10.0.0.3:8300"}, client.Options{
		GiveUp:         300 * time.Millisecond, // after this timeout, the application uses its default values
		KeepTreatments: 10 * time.Second,
		Strict:         true, // misspelt experiments are errors
	})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return
	}
	_ = c
}

// Get a user's treatment, read its parameters, and record the exposure.
func ExampleClient_Treatment() {
	c, ctx := newFakeClient(), context.Background()
	visitor := client.Unit{Type: "user", ID: "u2"}

	button, err := c.Treatment(ctx, visitor, "button")
	if errors.Is(err, client.ErrUnavailable) {
		fmt.Fprintln(os.Stderr, "using the default values:", err)
	}
	fmt.Println(button.StringOr("colour", "blue"), button.IntOr("columns", 3))

	// Record the exposure when the visitor sees the button. Reports count only exposed units.
	if _, err := c.Expose(ctx, visitor, time.Time{}, "button"); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	// Output: green 4
}

// A Recorder sends exposures and events in the background, so that no request waits for them.
func ExampleRecorder() {
	c, visitor := newFakeClient(), client.Unit{Type: "user", ID: "u2"}
	events := client.NewRecorder(c, client.RecorderOptions{}) // OpenRecorder also survives a crash

	button, _ := c.Treatment(context.Background(), visitor, "button")
	fmt.Println(button.StringOr("colour", "blue"), events.Expose(visitor, button))

	total := int64(1999) // cents
	err := events.Record(client.Event{
		Unit: visitor, Type: "purchase", ItemsTotal: &total, Currency: "EUR",
	})
	fmt.Println(err)

	// Close the Recorder when the application shuts down.
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	fmt.Println(events.Close(ctx))
	// Output:
	// green <nil>
	// <nil>
	// <nil>
}

// The application's server signs a token with which a browser can act for one user only.
func ExampleSignUnit() {
	const key = "shop:5f0c"             // from xpd token signing-key
	expires := time.Unix(1767225600, 0) // in an application: time.Now().Add(12 * time.Hour)

	token, err := client.SignUnit(key, expires, client.Unit{Type: "user", ID: "ann"})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return
	}
	fmt.Println("Authorization: Bearer", token)
	// Output: Authorization: Bearer shop:1767225600:user:616e6e:c6c393b5fd33192c7a645652df6e14bf031d6472b00b1aec5a210fb588a364f3
}

// newFakeClient returns a client of an in-memory fake of xpd, so that the examples can run.
func newFakeClient() *client.Client {
	xpd := clienttest.New()
	xpd.Assign("button", "green", map[string]any{"colour": "green", "columns": 4})
	return xpd.Client(client.Options{})
}
