package history

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/xpd-platform/xpd/simulation"
)

// checkTimeout limits the linearizability check of one register. A timeout counts as a failure.
const checkTimeout = 30 * time.Second

// maxViolations limits how many violating registers are described.
const maxViolations = 5

// WriteOnce returns an error unless the calls for each register, which Call.Place names, are linearizable as a write-once register.
func WriteOnce(calls []simulation.Call) error {
	registers := map[string][]simulation.Call{}
	for _, c := range calls {
		registers[c.Place] = append(registers[c.Place], c)
	}
	var errs []error
	for _, register := range slices.Sorted(maps.Keys(registers)) {
		if err := checkRegister(register, registers[register]); err != nil {
			errs = append(errs, err)
		}
		if len(errs) == maxViolations {
			break
		}
	}
	return errors.Join(errs...)
}

func checkRegister(register string, calls []simulation.Call) error {
	slices.SortFunc(calls, func(a, b simulation.Call) int { return a.Began.Compare(b.Began) })
	start := calls[0].Began
	ops := make([]porcupine.Operation, len(calls))
	for i, c := range calls {
		ops[i] = porcupine.Operation{
			ClientId: i, Input: c.Read, Output: c.Value,
			Call: int64(c.Began.Sub(start)), Return: int64(c.Ended.Sub(start)),
		}
	}
	switch porcupine.CheckOperationsTimeout(writeOnceModel(), ops, checkTimeout) {
	case porcupine.Ok:
		return nil
	case porcupine.Unknown:
		return fmt.Errorf("%s: %d calls could not be checked within %s", register, len(calls), checkTimeout)
	case porcupine.Illegal:
	}
	var text strings.Builder
	text.WriteString(register + " is not a write-once value; the observations were:")
	for _, c := range calls {
		kind := "response"
		if c.Read {
			kind = "table read"
		}
		fmt.Fprintf(&text, "\n  %v to %v %s %q", c.Began.Sub(start), c.Ended.Sub(start), kind, c.Value)
	}
	return errors.New(text.String())
}

// writeOnceModel models a register that is "" until the first response writes it. All later responses and reads must
// return the same value. An operation's input is true for a table read, which cannot write the register.
func writeOnceModel() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return "" },
		Step: func(state, input, output any) (bool, any) {
			if state == "" && input == false {
				return output != "", output
			}
			return output == state, state
		},
	}
}
