package warning

import (
	"fmt"
	"maps"
	"sync"
	"time"

	"farm/internal/api"
	"farm/internal/base/wire/changes"
)

// A slow step is the load or the encoding of a whole large variable. A step repeats an earlier one
// if it has the same variable and cause, and follows within maxPause and within maxVersions
// versions of its namespace.
const (
	// SlowRepeats is the number of such steps in a row that cause a warning.
	SlowRepeats = 5
	maxPause    = 10 * time.Minute
	maxVersions = 20
	// maxWatched limits the series that a SlowWatch counts, and the namespaces that it remembers as
	// warned.
	maxWatched = 10_000
)

// SlowWatch finds the namespaces in which avoidable steps repeat. The zero value is ready, and safe
// for concurrent use.
type SlowWatch struct {
	mu     sync.Mutex
	series map[seriesKey]series
	warned map[string]bool // by namespace
}

type seriesKey struct {
	namespace, variable string
	cause               changes.Cause
}

// series describes slow steps that repeat each other, with the time and the version of the last
// one.
type series struct {
	steps   int
	time    time.Time
	version uint64
}

// Add counts the slow steps of an attempt that began at a version of its namespace. It returns a
// warning once for each namespace, and otherwise "".
func (w *SlowWatch) Add(steps []*api.SlowStep, version uint64, now time.Time) (warning string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, step := range steps {
		key := seriesKey{namespace: step.Namespace, variable: step.Variable, cause: changes.Cause(step.Cause)}
		words := explanations[key.cause]
		if words.remedy == "" || w.warned[key.namespace] {
			continue
		}
		deservesWarning := w.count(key, version, now) >= SlowRepeats
		if deservesWarning && warning == "" {
			w.markWarned(key.namespace)
			warning = fmt.Sprintf("warning: namespace %s is slow: task after task has %s all of %s, because %s; %s",
				key.namespace, words.verb, key.variable, words.reason, words.remedy)
		}
	}
	return warning
}

// count adds a step to its series, and returns the length of that series.
func (w *SlowWatch) count(key seriesKey, version uint64, now time.Time) int {
	hasEnded := func(_ seriesKey, current series) bool { return now.Sub(current.time) > maxPause }
	current, known := w.series[key]
	if !known && len(w.series) >= maxWatched {
		maps.DeleteFunc(w.series, hasEnded)
		if len(w.series) >= maxWatched {
			return 1 // the table is full, so this series is not counted
		}
	}
	if hasEnded(key, current) || version > current.version+maxVersions {
		current.steps = 0
	}
	if w.series == nil {
		w.series = map[seriesKey]series{}
	}
	w.series[key] = series{steps: current.steps + 1, time: now, version: version}
	return current.steps + 1
}

// markWarned remembers that a namespace has had its warning. A full table starts again empty.
func (w *SlowWatch) markWarned(namespace string) {
	if w.warned == nil || len(w.warned) >= maxWatched {
		w.warned = map[string]bool{}
	}
	w.warned[namespace] = true
}
