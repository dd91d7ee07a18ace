package warning

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// A named set assigns a variable under an ID, so that a script can repeat it. A namespace in which
// the ID has already set the same value is skipped, and one in which it has set another value
// refuses. This file turns the outcomes in many namespaces into one notice and one error.

// NamedSets gathers the outcomes of one named set or scatter in its namespaces. Several goroutines
// can call Skip, Refuse and Refuses. The other methods follow when all have returned.
type NamedSets struct {
	ID, Variable string

	mu       sync.Mutex
	skipped  []string
	earliest time.Time        // time of the oldest skipped set
	refused  map[string]error // the farm's refusals, by namespace
}

type setsKey struct{}

// Gather returns a context whose named sets report to s, and say nothing themselves.
func (s *NamedSets) Gather(ctx context.Context) context.Context {
	return context.WithValue(ctx, setsKey{}, s)
}

// NamedSetsOf returns the NamedSets that Gather has put into a context, or nil.
func NamedSetsOf(ctx context.Context) *NamedSets {
	s, _ := ctx.Value(setsKey{}).(*NamedSets)
	return s
}

// Skip records that the ID had set the variable of a namespace at some time.
func (s *NamedSets) Skip(namespace string, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.skipped = append(s.skipped, namespace)
	if s.earliest.IsZero() || at.Before(s.earliest) {
		s.earliest = at
	}
}

// Refuse records the farm's answer that the ID has set another value in a namespace. It returns the
// conflict for that namespace alone, which wraps sentinel.
func (s *NamedSets) Refuse(namespace string, answer, sentinel error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refused == nil {
		s.refused = map[string]error{}
	}
	s.refused[namespace] = answer
	return s.conflictIn([]string{namespace}, sentinel)
}

// Refuses reports whether Refuse was called for a namespace.
func (s *NamedSets) Refuses(namespace string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.refused[namespace] != nil
}

// Notice returns the line about the skipped sets, or "".
func (s *NamedSets) Notice() string {
	if len(s.skipped) == 0 {
		return ""
	}
	slices.SortFunc(s.skipped, byLengthThenName)
	return fmt.Sprintf("the ID %s has already set %s in %s on %s, and is skipped there", s.ID, s.Variable, SomeNames(s.skipped), Date(s.earliest))
}

// Conflict returns one error for all refused sets, which wraps sentinel, or nil if there are none.
func (s *NamedSets) Conflict(sentinel error) error {
	if len(s.refused) == 0 {
		return nil
	}
	return s.conflictIn(slices.SortedFunc(maps.Keys(s.refused), byLengthThenName), sentinel)
}

// conflictIn returns the conflict for some namespaces. It does not use the text of the farm's
// refusals, because these name a derived ID that the user does not know.
func (s *NamedSets) conflictIn(namespaces []string, sentinel error) error {
	conflict := &RerunError{Edited: true}
	conflict.Err = fmt.Errorf("%w: the ID %s has already set %s in %s to another value", sentinel, s.ID, s.Variable, SomeNames(namespaces))
	for _, name := range namespaces {
		if refusal, hasAdvice := errors.AsType[*RerunError](s.refused[name]); hasAdvice {
			conflict.merge(refusal)
		}
	}
	if len(conflict.Remove) == 0 { // no removal would free the ID
		return fmt.Errorf("%w: use another ID for another value", conflict.Err)
	}
	slices.SortFunc(conflict.Remove, byLengthThenName)
	return conflict
}

// byLengthThenName orders names so that c9 precedes c10.
func byLengthThenName(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }
