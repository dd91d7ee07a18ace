package deploycheck

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/program/schema"
)

// farm stores the value of a constant, not its name. So a new line in a list with iota changes the
// meaning of stored values, although all types agree. That gets only a warning, because a constant
// can also be a fee that is meant to change.

const (
	// maxConstants limits the constants of a description, which must fit into a deployment.
	maxConstants = 5000
	// maxShownConstants limits the changes that the warning about a type names.
	maxShownConstants = 10
)

// compareConstants warns of the changed constants of the types that a comparison has paired.
func (v *Verdict) compareConstants(c *comparison) {
	const text = "the constants of %s have changed, but objects and waiting messages keep their old values: %s. " +
		"If this version undoes such a change, keep it, and correct what was stored in between. " +
		"Otherwise roll back if stored values get another meaning, and give new constants unused values, as at the end of a list with iota"
	for _, p := range c.withConstants {
		old, now := c.Types[p.old], &c.Types[p.now]
		changes, removed := changedConstants(old.Constants, now.Constants)
		if now.ID == old.ID { // a later version could give their values to other names
			now.Constants = slices.Concat(now.Constants, removed)
		}
		if len(changes) > maxShownConstants {
			changes = append(changes[:maxShownConstants], "and more")
		}
		warning := fmt.Sprintf(text, now.Text, strings.Join(changes, "; "))
		if len(changes) > 0 && !slices.Contains(v.Warnings, warning) {
			v.Warnings = append(v.Warnings, warning)
		}
	}
}

// changedConstants describes each old name with another value, and each old value with another
// name. It also returns the constants of which neither the name nor the value is left.
func changedConstants(old, now []schema.Constant) (changes []string, removed []schema.Constant) {
	before, values := valuesByName(old), valuesByName(now)
	names := map[string]string{}
	for _, c := range now {
		if names[c.Value] == "" || before[c.Name] == c.Value {
			names[c.Value] = c.Name
		}
	}
	for _, c := range old {
		value, heir := values[c.Name], names[c.Value]
		hasNewName := heir != "" && before[heir] != c.Value
		switch {
		case value == before[c.Name]:
		case hasNewName:
			changes = append(changes, fmt.Sprintf("%s was %s and is now %s", c.Value, c.Name, heir))
		case value != "":
			changes = append(changes, fmt.Sprintf("%s was %s and is now %s", c.Name, c.Value, value))
		case heir == "":
			removed = append(removed, c)
		}
	}
	return changes, removed
}

func valuesByName(list []schema.Constant) map[string]string {
	values := map[string]string{}
	for _, c := range list {
		values[c.Name] = c.Value
	}
	return values
}

// limitConstants drops the lists for which the description has no space, and names their types.
func (v *Verdict) limitConstants() {
	var dropped []string
	remaining := maxConstants
	for i := range v.Description.Types {
		t := &v.Description.Types[i]
		if t.Use == schema.Spare { // no check reads them, and one field of the type any brings all of a module
			t.Constants = nil
		}
		if len(t.Constants) > remaining {
			t.Constants = nil
			dropped = append(dropped, t.Text)
		}
		remaining -= len(t.Constants)
	}
	if len(dropped) > 0 {
		const text = "a deployment records %d constants, so the next check misses changes in those of %.500s"
		v.Warnings = append(v.Warnings, fmt.Sprintf(text, maxConstants, strings.Join(dropped, ", ")))
	}
}
