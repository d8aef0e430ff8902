// Package command holds what pgctl's commands share: the API clients, timeouts, common flags, prompts, polling and the
// preconditions of dry runs. Every command receives an [Env].
package command
