package scheduler

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"testing"
)

// An index checks a token once for all tasks with the same key. A field that is missing in the key
// would show tasks to the wrong tokens.
func TestScopeKeyHasEachField(t *testing.T) {
	seen := map[string]bool{string(Scope{}.AppendKey(nil)): true}
	for field := range reflect.TypeFor[Scope]().Fields() {
		var x Scope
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

// checkKeySummary compares the description of a queue with a plain scan of its keys.
func checkKeySummary(s *State, q *queue) error {
	var keys []KeyInfo
	held := 0
	for _, k := range q.keysByName() {
		if keys = append(keys, KeyInfo{k.name, k.limiter.running, k.limiter.waiting}); k.limiter.blocked {
			held += k.limiter.waiting
		}
	}
	slices.SortStableFunc(keys, func(a, b KeyInfo) int { return cmp.Compare(b.Running+b.Waiting, a.Running+a.Waiting) })
	keys = keys[:min(len(keys), MaxBusiest)]
	if got := s.Queue(q.name).Busiest; q.keyHeld != held || !slices.Equal(got, keys) {
		return fmt.Errorf("queue %s: keys hold %d candidates and the busiest are %v, want %d and %v", q.name, q.keyHeld, got, held, keys)
	}
	return nil
}
