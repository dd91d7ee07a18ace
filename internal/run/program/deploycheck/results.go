package deploycheck

import (
	"fmt"

	"farm/internal/program/schema"
)

// changedResults returns a warning for each method of both structs whose new result or missing mark harms the
// callers of the old one. now can be nil.
func changedResults(d *schema.Description, old schema.Struct, now *schema.Struct) (warnings []string) {
	if now == nil || old.Obstacle != "" || now.Obstacle != "" {
		return nil
	}
	for _, was := range old.Methods {
		m := methodNamed(now, was.Name)
		if m != nil && was.Read && !m.Read {
			warnings = append(warnings, fmt.Sprintf("%s.%s has lost the line %s, so farm refuses its reads", old.Name, was.Name, schema.ReadMark))
		}
		if m == nil || len(was.Results) == 0 { // a caller that expects no result ignores a new one
			continue
		}
		if m.Signature == "" { // a rollback to a version of release 0.7, whose results are unknown
			continue
		}
		if harm := harmToCallers(d, was.Results, m.Results); harm != "" {
			const text = "%s.%s has another result, so callers that were built for the last version %s: rebuild them, or roll back and give the new result to a new method"
			warnings = append(warnings, fmt.Sprintf(text, old.Name, was.Name, harm))
		}
	}
	return warnings
}

// harmToCallers tells what happens to callers that expect the old results, or returns "".
func harmToCallers(d *schema.Description, old, now []schema.Ref) string {
	if len(old) != len(now) {
		return "get another number of values"
	}
	for i := range old {
		// A result travels against the direction of an argument, so the old type must hold the new values.
		if c := compareSent(d, now[i], old[i]); len(c.misfits) > 0 {
			return "may fail to read " + c.misfits[0] + " after their call has taken effect"
		}
		if c := compareSent(d, old[i], now[i]); len(c.lost) > 0 {
			return "get no value for " + c.lost[0]
		}
	}
	return ""
}

func compareSent(d *schema.Description, from, to schema.Ref) *comparison {
	c := newComparison(d)
	c.forArguments = true
	c.run(step{pair: pair{old: from, now: to}, path: "result"})
	return c
}
