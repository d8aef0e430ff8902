// Package power plans an experiment: how long it must run to show a lift, or which lift it can show.
package power
