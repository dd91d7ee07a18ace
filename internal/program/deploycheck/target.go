package deploycheck

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/value/schema"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
)

// Target is a pattern of namespaces, and the struct that it serves. The empty Type stands for all
// structs.
type Target struct{ Pattern, Type string }

// ParseTargets reads texts such as "acct-*" and "acct-*=Account". It skips repetitions.
func ParseTargets(texts []string) (list []Target, err error) {
	for _, text := range texts {
		pattern, name, hasType := strings.Cut(text, "=")
		t := Target{Pattern: pattern, Type: name}
		switch {
		case !names.Name.Valid(strings.ReplaceAll(pattern, "*", "x")):
			return nil, fmt.Errorf("the pattern must be the name of a namespace, in which '*' stands for any text, but it is %.200q", pattern)
		case hasType && name == "":
			return nil, fmt.Errorf("%s lacks the name of a struct, as in acct-*=Account", text)
		case slices.Contains(list, t): // a repetition
			continue
		case slices.ContainsFunc(list, func(other Target) bool { return other.Pattern == pattern }):
			return nil, fmt.Errorf("%s is named twice, but a pattern serves one type or all: give each type a pattern of its own", pattern)
		case len(list) == kinds.MaxServicePatterns:
			return nil, fmt.Errorf("a service can have %d patterns", kinds.MaxServicePatterns)
		default:
			list = append(list, t)
		}
	}
	return list, nil
}

// Served returns the part of a program's description that the target serves.
func (t Target) Served(d *schema.Description) (*schema.Description, error) {
	if t.Type == "" {
		return d, CheckReceivers(d)
	}
	return narrowTo(d, t.Type)
}
