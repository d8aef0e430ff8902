// Package shop tests the Django shop in examples/shop: its own tests, the guide docs/first-experiment.md, and a deployment with
// edges through restarts, an outage and a column rename. It contains only tests.
package shop
