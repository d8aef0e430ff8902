// Package tunecmd implements pgctl tune, which recommends settings and applies them in a trial.
package tunecmd
