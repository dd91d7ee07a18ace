package leases

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"farm/api"
	"farm/internal/wire/bulk"
	"farm/internal/work/feature"
	"farm/internal/work/kinds"
	"farm/scheduler"
)

// A worker converts the inputs of a single cell, so that the key unit_price fills the field UnitPrice. A worker of an
// earlier release ignores such a key, so the leader adds a notice to its result.

// keyOfWords matches a key of JSON that has several words.
var keyOfWords = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`"(\pL[\pL\pN]*[-_. (][^"\\]*)"\s*:`)
})

// recordUnconverted remembers a key that the worker may ignore in the inputs of an assignment.
func (x *Session) recordUnconverted(s *scheduler.State, a *api.Assign) {
	if x.hasHandlers || a.Kind != "" || convertsInputs(s, s.Worker(x.worker)) {
		return
	}
	var w api.Work
	if bulk.Unmarshal(a.Work, &w) != nil || w.Divisible || w.IsMessage {
		return
	}
	for _, input := range w.Inputs {
		for _, match := range keyOfWords().FindAllSubmatch(input, maxCheckedKeys) {
			if key := string(match[1]); !strings.Contains(w.Source, `json:"`+key) {
				x.unconverted.Store(a.Task, key)
				return
			}
		}
	}
}

// maxCheckedKeys is the number of keys in one input that recordUnconverted seeks in the source.
const maxCheckedKeys = 100

// convertsInputs reports whether a worker certainly converts inputs. w can be nil.
func convertsInputs(s *scheduler.State, w *scheduler.Worker) bool {
	if w == nil {
		return false
	}
	level := feature.ExactValues.Level()
	isOfNewNode := w.Node != "" && s.Level >= level
	return isOfNewNode || slices.Contains(w.Has, kinds.LevelCapability(level))
}

// withInputNotice adds the notice about an unconverted key to the stored outcome of a task, if there is space.
func (x *Session) withInputNotice(task string, outcome []byte) []byte {
	key, ok := x.unconverted.Load(task)
	if !ok {
		return outcome
	}
	notice := fmt.Sprintf("warning: worker %s may have an earlier version of farm, in which the key %.100q fills a field "+
		"only if that is its name or json tag", x.worker, key)
	longer, err := proto.MarshalOptions{}.MarshalAppend(outcome, &api.Outcome{Notice: notice})
	if err != nil || len(longer) > scheduler.MaxOutcome {
		return outcome
	}
	return longer
}
