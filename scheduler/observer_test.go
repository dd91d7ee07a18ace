package scheduler

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"farm/scheduler/record"
)

// An index checks a token once for all tasks with the same key. A field that is missing in the key
// would show tasks to the wrong tokens.
func TestScopeKeyHasEachField(t *testing.T) {
	seen := map[string]bool{string(record.Scope{}.AppendKey(nil)): true}
	for field := range reflect.TypeFor[record.Scope]().Fields() {
		var x record.Scope
		if v := reflect.ValueOf(&x).Elem().FieldByIndex(field.Index); v.Kind() == reflect.String {
			v.SetString("a")
		} else {
			v.Set(reflect.ValueOf([]string{"a"}))
		}
		key := string(x.AppendKey(nil))
		if seen[key] {
			t.Errorf("Scope.AppendKey lacks the field %s", field.Name)
		}
		seen[key] = true
	}
}

// checkKeySummary compares the description of a queue with a plain sort of its keys.
func checkKeySummary(s *State, name string) error {
	var keys []record.KeyInfo
	for _, k := range s.keyStates(name) {
		keys = append(keys, record.KeyInfo{Key: k.Name, Running: k.Running, Waiting: k.Waiting})
	}
	slices.SortFunc(keys, func(a, b record.KeyInfo) int {
		return cmp.Or(cmp.Compare(b.Running+b.Waiting, a.Running+a.Waiting), cmp.Compare(a.Key, b.Key))
	})
	keys = keys[:min(len(keys), record.MaxBusiest)]
	if got := s.Queue(name).Busiest; !slices.Equal(got, keys) {
		return fmt.Errorf("queue %s: the busiest keys are %v, want %v", name, got, keys)
	}
	return nil
}
