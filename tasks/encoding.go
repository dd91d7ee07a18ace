package tasks

import (
	"context"
	"fmt"
	"reflect"

	"farm/api"
	"farm/internal/taskopts"
	"farm/internal/work/kinds"
	"farm/namespace/value"
)

// encodingLevel is the feature level from which nodes accept the encoding of a Go value instead of
// JSON.
const encodingLevel = 2

// mayExceedJSON reports whether a value of type t can contain something that JSON loses: two
// pointers to one value, one map twice, the concrete type in an interface, or the type of a
// whole float such as 2.0.
func mayExceedJSON(t reflect.Type) bool {
	if t == nil {
		return false
	}
	refs := 0
	seen := map[reflect.Type]bool{}
	var look func(t reflect.Type, many bool)
	look = func(t reflect.Type, many bool) {
		switch t.Kind() {
		case reflect.Interface, reflect.Float32, reflect.Float64:
			refs = 2
			return
		case reflect.Pointer, reflect.Map:
			refs++
			if many {
				refs = 2
			}
		}
		if refs > 1 || seen[t] {
			return
		}
		seen[t] = true
		switch t.Kind() {
		case reflect.Pointer:
			look(t.Elem(), many)
		case reflect.Slice, reflect.Array, reflect.Map:
			look(t.Elem(), true)
		case reflect.Struct:
			for f := range t.Fields() {
				look(f.Type, many)
				delete(seen, f.Type) // another field of this type counts again
			}
		}
	}
	look(t, false)
	return refs > 1
}

// encodeValue returns the encoding of a Go value. It returns nil if JSON must be used instead: the
// value has no encoding, its type has its own JSON methods, or the farm does not accept the
// encoding yet.
func (n *Namespace) encodeValue(ctx context.Context, v any) ([]byte, error) {
	if v == nil || value.ReadsJSON(v) {
		return nil, nil
	}
	unit, err := value.FromGo(v)
	if err != nil {
		return nil, nil //nolint:nilerr // JSON leaves out what cannot be encoded, or says why there is none
	}
	known, err := n.c.conn.atLevel(ctx, encodingLevel)
	if !known {
		return nil, err
	}
	return unit, nil
}

// atLevel reports whether the farm has the given feature level or a higher one.
func (c *conn) atLevel(ctx context.Context, level uint64) (bool, error) {
	if c.level.Load() >= level {
		return true, nil
	}
	r, err := c.do(ctx, membersQuestion(), false)
	if err != nil {
		return false, err
	}
	c.level.Store(r.GetStatus().GetLevel())
	return c.level.Load() >= level, nil
}

// statedKindsLevel is the feature level from which every node reads the kind of a task or job.
const statedKindsLevel = 3

// checkKind returns an error unless the farm accepts requests that state the kind. An older node would
// take such work for a cell.
func (c *conn) checkKind(ctx context.Context, k *kinds.Kind) error {
	if !k.Known() {
		return fmt.Errorf("%w: %w", ErrInvalid, k.CheckLevel(0))
	}
	level := max(k.Level, statedKindsLevel)
	ok, err := c.atLevel(ctx, level)
	if err == nil && !ok {
		err = fmt.Errorf("%w: this work of the kind %s needs feature level %d: upgrade all nodes", ErrInvalid, k.Name, level)
	}
	return err
}

// checkResources returns an error unless all nodes know the options CPUs, Memory, Resources and Duration.
func (c *conn) checkResources(ctx context.Context) error {
	ok, err := c.atLevel(ctx, taskopts.ResourcesLevel)
	if err == nil && !ok {
		err = fmt.Errorf("%w: %w", ErrInvalid, taskopts.ErrResourcesLevel)
	}
	return err
}

// checkLevel returns an error if a node could misread a submission. s can be nil.
func (c *conn) checkLevel(ctx context.Context, s *api.Submit) error {
	if taskopts.AsksForResources(s) {
		if err := c.checkResources(ctx); err != nil {
			return err
		}
	}
	if name := s.GetKind(); name != "" {
		return c.checkKind(ctx, kinds.Of(name, ""))
	}
	return nil
}

// wireEngine returns the name that the API has for an engine.
func wireEngine(name string) string {
	if name == "vm" {
		return "ssa"
	}
	return name
}
