package tasks

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"farm/api"
	"farm/internal/chunk"
)

// variableName identifies a variable.
type variableName struct{ namespace, key string }

// snapshot reads variables that all belong to one log index. The farm keeps nothing for it: each
// further request checks that the namespaces of the earlier ones are unchanged.
type snapshot struct {
	c        *Client
	stale    bool
	mayHold  bool // the reader is a handler, whose task can hold the namespaces
	index    uint64
	stamps   map[string]*api.Stamp
	values   map[variableName]*api.Reply
	outdated atomic.Bool // the farm no longer has a value that the snapshot needs
}

var errOutdated = fmt.Errorf("%w: a namespace has changed since the first read", ErrConflict)

func newSnapshot(c *Client, stale bool) *snapshot {
	return &snapshot{c: c, stale: stale, stamps: map[string]*api.Stamp{}, values: map[variableName]*api.Reply{}}
}

// load reads a variable of several namespaces, unless the snapshot has it.
func (s *snapshot) load(ctx context.Context, key string, namespaces []string) error {
	var keys []*api.GetKey
	for _, name := range namespaces {
		if s.values[variableName{name, key}] == nil {
			keys = append(keys, &api.GetKey{Namespace: name, Key: key})
		}
	}
	for len(keys) > 0 {
		batch := keys[:min(len(keys), api.MaxReadVariables)]
		unchanged, advances := s.conditions(batch)
		r, err := s.request(ctx, &api.ReadVariables{Keys: batch, Unchanged: unchanged})
		if err != nil {
			return err
		}
		list := r.GetVariables()
		if n := len(list.GetValues()); n == 0 || n > len(batch) {
			return fmt.Errorf("%w: the node has answered with %d of %d variables", ErrInvalid, n, len(batch))
		}
		if advances {
			s.index = list.Index
		}
		for _, stamp := range list.Stamps {
			if stamp.Namespace != "" {
				s.stamps[stamp.Namespace] = stamp
			}
		}
		for i, v := range list.Values {
			s.values[variableName{batch[i].Namespace, key}] = &api.Reply{Age: r.Age, Error: v.Error, Result: &api.Reply_Variable{Variable: v.Variable}}
		}
		keys = keys[len(list.Values):]
	}
	return nil
}

// conditions returns the stamps that must be current for a read. If the read has a new namespace,
// the snapshot advances to the newest index, at which all earlier reads must still hold.
func (s *snapshot) conditions(keys []*api.GetKey) (unchanged []*api.Stamp, advances bool) {
	for _, k := range keys {
		if s.stamps[k.Namespace] == nil {
			return s.reads(), true
		}
		unchanged = append(unchanged, s.stamps[k.Namespace])
	}
	return unchanged, false
}

func (s *snapshot) reads() []*api.Stamp { return slices.Collect(maps.Values(s.stamps)) }

func (s *snapshot) request(ctx context.Context, q *api.ReadVariables) (*api.Reply, error) {
	r, err := s.c.conn.do(ctx, &api.Call{Stale: s.stale, Op: &api.Call_ReadVariables{ReadVariables: q}}, false)
	if errors.Is(err, ErrConflict) {
		s.outdated.Store(true)
		return nil, errOutdated
	}
	return r, err
}

// use passes a loaded variable to fn. Several goroutines can call it, but not during load.
func (s *snapshot) use(name variableName, fn func(*api.Reply) error) error {
	r := s.values[name]
	if r.Error != nil {
		return replyError(r.Error)
	}
	if err := fn(r); !errors.Is(err, chunk.ErrMismatch) {
		return err
	}
	s.outdated.Store(true)
	return errOutdated
}

// checkCurrent returns errOutdated if a namespace has changed since the snapshot has read it.
func (s *snapshot) checkCurrent(ctx context.Context, name string) error {
	_, err := s.request(ctx, &api.ReadVariables{Unchanged: []*api.Stamp{s.stamps[name]}})
	return err
}

// snapshotTries is the number of tries to read a view at one log index.
const snapshotTries = 5

// eachValue is View.each for a function that reads the variable key. See View.Pull.
func (v *View) eachValue(ctx context.Context, key string, fn func(i int, n *Namespace) error) error {
	for range snapshotTries {
		s := newSnapshot(v.c, v.stale)
		err := s.load(ctx, key, v.names)
		if errors.Is(err, ErrInvalid) { // the node does not know the call
			break
		}
		err = v.each(func(i int, n *Namespace) error {
			if n.snapshot = s; err != nil {
				return fmt.Errorf("get %s in %s: %w", key, n.name, err)
			}
			return fn(i, n)
		})
		if !s.outdated.Load() {
			return err
		}
	}
	return v.each(fn)
}
