package tasks

import (
	"context"
	"fmt"

	"farm/internal/kinds"
	"farm/internal/names"
	"farm/internal/taskopts"
)

// kind returns the kind of work of the map's tasks.
func (s *Map) kind() *kinds.Kind { return kinds.Of("", s.Handler) }

// check returns an error if the fields contradict each other.
func (s *Map) check() error {
	k := s.kind()
	switch {
	case s.Chunk < 0 || s.Chunk > MaxChunk:
		return fmt.Errorf("it has the Chunk %d: use 0 to %d", s.Chunk, MaxChunk)
	case k.Has(kinds.Code):
		return nil
	case s.Call != "" || s.Chunk > 1:
		return fmt.Errorf("a map of the kind %s has no Call and no Chunk", k.Name)
	case s.FoldCall == "" && (s.Source != "" || len(s.Files) > 0 || s.Strict):
		return fmt.Errorf("a map of the kind %s has Source, Files and Strict only for a fold", k.Name)
	case s.Handler != "":
		return names.Name.Check("handler name", s.Handler)
	}
	return nil
}

// check returns an error if the map is invalid, or if the farm cannot run it. An older leader would accept
// a map of handlers, but fold none of its results.
func (m *mapper) check(ctx context.Context) error {
	if err := m.spec.check(); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if s := &m.spec; s.CPUs != 0 || s.Memory != 0 || len(s.Resources) > 0 || s.Duration != 0 {
		if err := taskopts.CheckLimits(s); err != nil {
			return fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		if err := m.c.conn.checkResources(ctx); err != nil {
			return err
		}
	}
	if k := m.spec.kind(); k.Name != kinds.Cell {
		return m.c.conn.checkKind(ctx, k)
	}
	return nil
}

// prepare checks the map, and only then resets the variables of its fold.
func (m *mapper) prepare(ctx context.Context) error {
	if err := m.check(ctx); err != nil {
		return err
	}
	return m.initFold(ctx)
}
