// Package democmd implements xpd's demos, simulations and benchmarks.
package democmd
