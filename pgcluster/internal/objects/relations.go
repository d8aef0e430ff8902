package objects

import (
	"context"
	"fmt"

	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// relationSet is the desired state of the tables or the sequences of one schema.
type relationSet struct {
	kind, schema string
	creator      string                  // the role whose default privileges the wildcard sets
	entries      map[string]spec.Grants  // by relation, including the wildcard
	limits       map[string][]tableLimit // by relation
}

// grantRule holds the privileges that one role should have on one relation.
type grantRule struct {
	at         spec.Path // the entry that the rule comes from
	privileges []string
	atMost     bool   // missing privileges are not granted
	reason     string // explains a rule that comes from another table's entry
}

// findRules returns the rules of a relation by role. The relation's own entry takes precedence over the limits from
// other tables, which take precedence over the wildcard. A limit grants nothing, because access to a partition would
// bypass the row security policies of its parent.
func (set relationSet) findRules(database spec.Path, relation string) map[string]grantRule {
	rules := map[string]grantRule{}
	for _, entry := range []string{spec.Wildcard, relation} {
		for role, names := range set.entries[entry] {
			rules[role] = grantRule{at: database.Child("schemas", set.schema, set.kind+"s", entry), privileges: spec.ExpandPrivileges(set.kind, names)}
		}
	}
	for _, l := range set.limits[relation] {
		rule := grantRule{at: l.entry.pathIn(database), privileges: l.privileges, reason: fmt.Sprintf(" (has rows of %s)", l.entry)}
		switch wildcard, listed := rules[l.role]; {
		case listed && len(subtract(wildcard.privileges, l.privileges)) > 0:
			rule.privileges = intersect(wildcard.privileges, l.privileges)
			rules[l.role] = rule
		case !listed && !l.table.View:
			rule.atMost = true
			rules[l.role] = rule
		}
	}
	return rules
}

// reconcileRelations changes the privileges on the tables or sequences of a schema.
func (d *databaseSession) reconcileRelations(ctx context.Context, set relationSet) error {
	if len(set.entries)+len(set.limits) == 0 {
		return nil
	}
	have, err := readRelations(ctx, d.conn, set.kind, set.schema, set.creator)
	if err != nil {
		return err
	}
	at := d.at.Child("schemas", set.schema, set.kind+"s")
	future := target{
		kind: set.kind, label: fmt.Sprintf("new %ss of %s in %s", set.kind, set.creator, set.schema), sql: set.kind + "s",
		prefix: "ALTER DEFAULT PRIVILEGES FOR ROLE " + quoteName(set.creator) + " IN SCHEMA " + quoteName(set.schema) + " ",
	}
	if err := d.reconcileGrants(ctx, at.Child(spec.Wildcard), future, have.future, set.entries[spec.Wildcard]); err != nil {
		return err
	}
	for name, current := range spec.Sorted(have.existing) {
		if err := d.reconcileRelation(ctx, set, name, current); err != nil {
			return err
		}
	}
	for name := range spec.Sorted(set.entries) {
		if _, exists := have.existing[name]; !exists && name != spec.Wildcard { // The application's migrations may run later.
			d.warn(at.Child(name), "the %s does not exist or belongs to an extension, so these privileges are skipped", set.kind)
		}
	}
	return d.warnAboutLeftovers(ctx, set)
}

func (d *databaseSession) reconcileRelation(ctx context.Context, set relationSet, name string, have access) error {
	for role, rule := range spec.Sorted(set.findRules(d.at, name)) {
		if rule.atMost {
			rule.privileges = intersect(rule.privileges, have.Grants[role])
		}
		on := target{kind: set.kind, label: set.kind + " " + set.schema + "." + name, sql: set.kind + " " + quoteName(set.schema, name), reason: rule.reason}
		if err := d.reconcileGrants(ctx, rule.at, on, have, spec.Grants{role: rule.privileges}); err != nil {
			return err
		}
	}
	return nil
}
