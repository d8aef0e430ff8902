package pgconf

import (
	"errors"
	"maps"
	"slices"
	"strconv"

	"github.com/xpd-platform/xpd/internal/connbudget"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// computeBudget returns the budget of the given layers of settings, of which the last has the highest precedence.
func computeBudget(nodes int, layers ...map[string]string) connbudget.Budget {
	numbers := map[string]int{}
	for _, layer := range layers {
		for name, value := range connbudget.SelectSettings(layer) {
			if n, valid := parseInteger(value); valid {
				numbers[name] = n
			}
		}
	}
	return connbudget.Budget{Max: numbers[connbudget.Max], Reserved: numbers[connbudget.SuperuserReserved] + numbers[connbudget.Reserved], Nodes: nodes}
}

// defaultBudgetSettings returns xpd's defaults for the settings that determine the budget.
func defaultBudgetSettings() map[string]string {
	return map[string]string{connbudget.Max: defaultValue(connbudget.Max), connbudget.SuperuserReserved: defaultValue(connbudget.SuperuserReserved)}
}

// Budget returns the node's connection budget for its next start, after the given changes of the cluster's settings.
func (c *UserSettings) Budget(changes spec.Settings) connbudget.Budget {
	layers := c.settingLayers()
	settings, changed := c.Wanted(), map[string]string{}
	for name, value := range changes {
		if value != nil {
			changed[name] = *value
			continue
		}
		delete(settings, name)
		for _, layer := range layers[:len(layers)-1] { // The last layer holds the cluster's settings.
			if lower, found := layer[name]; found {
				settings[name] = lower
			}
		}
	}
	// A changed value counts even if ALTER SYSTEM hides the value, because ALTER SYSTEM RESET would reveal it unchecked.
	return computeBudget(len(c.MembersOfAllSites()), defaultBudgetSettings(), c.applyAlterSystem(settings), changed)
}

// checkBudget rejects proposed settings that leave no connection for applications. It accepts any improvement.
func (c *UserSettings) checkBudget(proposed map[string]string) []spec.Problem {
	changes := spec.Settings{}
	for name, value := range connbudget.SelectSettings(proposed) {
		changes[name] = &value
	}
	before, after := c.Budget(nil), c.Budget(changes)
	if after.ForApplications() > 0 || after.Max-after.Overhead() >= before.Max-before.Overhead() {
		return nil
	}
	name := slices.Min(slices.Collect(maps.Keys(changes)))
	return []spec.Problem{spec.Path{"settings", name}.Problem("%s: set max_connections to %d plus the connections of the applications", after, after.Overhead())}
}

// AdoptionBudget describes how the adoption changes a server's connections.
type AdoptionBudget struct {
	Before, After connbudget.Budget
	Adopted       int // the value of max_connections with which applications keep their connections; other settings can override it
}

// PlanAdoptionBudget adds xpd's connections to those of a server that is to be adopted.
func (c *UserSettings) PlanAdoptionBudget(f Foreign) AdoptionBudget {
	builtIn := map[string]string{connbudget.Max: "100", connbudget.SuperuserReserved: "3"}
	files, commandLine, _ := f.readSettings() // Foreign.Read logs the error.
	system := c.applyAlterSystem(map[string]string{})
	plan := AdoptionBudget{Before: computeBudget(0, builtIn, files, system, commandLine)}

	maps.Copy(files, commandLine)
	maps.DeleteFunc(files, func(name, value string) bool { return !isAdoptableSetting(name, value) })
	delete(system, connbudget.Max) // see ResetSystemMaxConnections
	nodes, wanted := len(c.MembersOfAllSites()), c.Wanted()
	overhead := computeBudget(nodes, defaultBudgetSettings(), files, wanted, system).Overhead()
	plan.Adopted = max(plan.Before.ForApplications()+overhead, computeBudget(nodes, defaultBudgetSettings()).Max)
	files[connbudget.Max] = strconv.Itoa(plan.Adopted)
	plan.After = computeBudget(nodes, defaultBudgetSettings(), files, wanted, system)
	return plan
}

// ResetSystemMaxConnections removes max_connections from postgresql.auto.conf, where it would override the value of
// PlanAdoptionBudget. The server must be stopped.
func (c *UserSettings) ResetSystemMaxConnections() error {
	isMax := func(s Assignment) bool { return s.Name == connbudget.Max }
	if !slices.ContainsFunc(c.autoConf.read(), isMax) {
		return nil
	}
	var err error
	if !exists(c.autoConf.path + backupSuffix) { // CleanSystem may have saved the original.
		err = c.autoConf.backUp()
	}
	_, resetErr := c.autoConf.reset(isMax)
	return errors.Join(err, resetErr)
}
