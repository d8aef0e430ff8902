package content

import "time"

// GoalChange says that the first goal, which decides the winner, was replaced or redefined after the first exposure.
//
//openapi:inline
type GoalChange struct {
	Earlier string    `json:"earlier"` // The key of the first goal at the first exposure.
	At      time.Time `json:"at"`      // When the experiment got its current first goal.
}

// warnings returns nothing if c is nil.
func (c *GoalChange) warnings() []string {
	if c == nil {
		return nil
	}
	return []string{"The first goal was " + c.Earlier + " when the first unit was exposed, and was replaced or redefined on " + c.At.Format(time.DateOnly) +
		". A goal that is chosen after seeing results gives more false winners than the significance level allows. In that case, confirm the result in a new run."}
}
