package tasks

import (
	"strings"

	"farm/internal/api"
	"farm/internal/base/wire/changes"
	"farm/internal/work/resources"
	"farm/internal/work/warning"
)

// SlowStep records that a task has loaded or encoded all of a large variable. A task usually pays
// only for its changes.
type SlowStep struct {
	Namespace, Variable string
	Bytes               int64  // encoded size of the variable
	Cause               string // a word for programs, such as "moved"; later releases can add causes
	Text                string // a sentence for people
}

// warnIfSlow logs the warning of a task that has loaded or encoded a whole large variable. The farm
// gives that warning to only one task of a namespace.
func warnIfSlow(t *api.Task) {
	if len(t.GetSlow()) > 0 {
		warnOnce(strings.TrimPrefix(t.Notice, "warning: "))
	}
}

func slowSteps(t *api.Task) (steps []SlowStep) {
	for _, s := range t.GetSlow() {
		name := s.Variable
		if s.Namespace != t.Namespace {
			name = s.Namespace + "." + name
		}
		text := warning.DescribeSlowStep(name, resources.FormatSize(s.Bytes), changes.Cause(s.Cause))
		steps = append(steps, SlowStep{Namespace: s.Namespace, Variable: s.Variable, Bytes: s.Bytes, Cause: s.Cause, Text: text})
	}
	return steps
}
