package clienttest_test

import (
	"context"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/clienttest"
)

// page is the application code under test. It returns the colour of the button that a visitor sees.
func page(ctx context.Context, xpd *client.Client, visitor string) string {
	unit := client.Unit{Type: "user", ID: visitor}
	button, err := xpd.Treatment(ctx, unit, "button")
	if err != nil {
		return "blue" // the default value
	}
	_, _ = xpd.Expose(ctx, unit, time.Time{}, "button") // after an error, the next page view records the exposure
	return button.StringOr("colour", "blue")
}

func Example() {
	xpd := clienttest.New()
	xpd.Assign("button", "green", map[string]any{"colour": "green"})
	xpd.Assign("button", "blue", map[string]any{"colour": "blue"}, client.Unit{Type: "user", ID: "bob"})
	c := xpd.Client(client.Options{})

	fmt.Println("alice:", page(context.Background(), c, "alice"))
	fmt.Println("bob:", page(context.Background(), c, "bob"))
	fmt.Println("alice was exposed:", xpd.Exposed(client.Unit{Type: "user", ID: "alice"}, "button"))

	xpd.SetDown(true)
	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	fmt.Println("alice, while xpd is down:", page(ctx, c, "alice"))
	// Output:
	// alice: green
	// bob: blue
	// alice was exposed: true
	// alice, while xpd is down: blue
}
