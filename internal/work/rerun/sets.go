package rerun

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// Sets gathers the outcomes of one named set or scatter in its namespaces. Several goroutines can
// call Skip, Refuse and Refuses. The other methods follow when all have returned.
type Sets struct {
	ID, Variable string

	mu      sync.Mutex
	skipped []string
	at      time.Time // of the first set that is skipped
	refused map[string]bool
	loops   []string
}

type setsKey struct{}

// Gather returns a context whose named sets report to s, and say nothing themselves.
func (s *Sets) Gather(ctx context.Context) context.Context {
	return context.WithValue(ctx, setsKey{}, s)
}

// SetsOf returns the receiver of Gather, or nil.
func SetsOf(ctx context.Context) *Sets {
	s, _ := ctx.Value(setsKey{}).(*Sets)
	return s
}

// Skip records that the ID had set the variable of a namespace at some time.
func (s *Sets) Skip(namespace string, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.skipped = append(s.skipped, namespace)
	if s.at.IsZero() || at.Before(s.at) {
		s.at = at
	}
}

// Refuse records that the ID has set another value in a namespace, in which some loops have run. It
// returns the text of the conflict for that namespace alone.
func (s *Sets) Refuse(namespace string, loops []string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refused == nil {
		s.refused = map[string]bool{}
	}
	s.refused[namespace] = true
	for _, id := range loops {
		if !slices.Contains(s.loops, id) {
			s.loops = append(s.loops, id)
		}
	}
	return s.describeConflict([]string{namespace}, loops)
}

// Refuses reports whether Refuse was called for a namespace.
func (s *Sets) Refuses(namespace string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.refused[namespace]
}

// Notice returns the line about the skipped sets, or "".
func (s *Sets) Notice() string {
	if len(s.skipped) == 0 {
		return ""
	}
	slices.Sort(s.skipped)
	return fmt.Sprintf("the ID %s has already set %s in %s on %s, and is skipped there", s.ID, s.Variable, Some(s.skipped), Date(s.at))
}

// Conflict returns one error for all refused sets, which wraps sentinel, or nil if there are none.
func (s *Sets) Conflict(sentinel error) error {
	if len(s.refused) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %s", sentinel, s.describeConflict(slices.Sorted(maps.Keys(s.refused)), s.loops))
}

func (s *Sets) describeConflict(namespaces, loops []string) string {
	text := fmt.Sprintf("the ID %s has already set %s in %s to another value", s.ID, s.Variable, Some(namespaces))
	if len(loops) == 0 {
		return text + ": use another ID for another value"
	}
	return text + "; " + AfterLoops(loops)
}
