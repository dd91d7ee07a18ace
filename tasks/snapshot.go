package tasks

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"farm/api"
	"farm/internal/chunk"
	"farm/internal/nsimport"
	"farm/tasks/internal/conn"
)

// variableName identifies a variable.
type variableName struct{ namespace, key string }

// snapshot reads variables that all belong to one log index. Each further request checks that the
// namespaces of the earlier ones are unchanged. If they have changed, the node answers from the index
// that it has pinned for the snapshot; without one, the snapshot is outdated.
type snapshot struct {
	c        *Client
	task     string // ID of the task whose handler reads, or empty
	denied   bool   // the token of that task does not apply to a namespace in stamps
	stale    bool
	mayHold  bool // the reader can hold the namespaces
	pin      bool // ask the node to keep the index; that costs more, so first tries do not
	pinned   bool // the node keeps it
	inLoop   bool // a loop runs in one of the namespaces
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
		r, err := s.request(ctx, &api.ReadVariables{Keys: batch, Unchanged: unchanged, Pin: s.pin && advances, Task: s.task})
		if err != nil {
			return err
		}
		list := r.GetVariables()
		if n := len(list.GetValues()); n == 0 || n > len(batch) {
			return fmt.Errorf("%w: the node has answered with %d of %d variables", ErrInvalid, n, len(batch))
		}
		s.inLoop = s.inLoop || list.InLoop
		if advances {
			s.index, s.pinned = list.Index, list.Pinned
		}
		for _, stamp := range list.Stamps {
			if stamp.Namespace != "" {
				s.stamps[stamp.Namespace] = stamp
			}
		}
		for i, v := range list.Values {
			if v.Error.GetCode() == api.Code_DENIED && s.stamps[batch[i].Namespace] != nil {
				s.denied = true
			}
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
	if s.pinned {
		q.At = s.index
	}
	r, err := s.c.conn.Do(ctx, &api.Call{Stale: s.stale, Op: &api.Call_ReadVariables{ReadVariables: q}}, false)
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
		return conn.ReplyError(r.Error)
	}
	if err := fn(r); !errors.Is(err, chunk.ErrMismatch) {
		return err
	}
	s.outdated.Store(true)
	return errOutdated
}

// evaluate runs a task that computes the JSON of a variable, whose name is its source. The result
// belongs to the index of the snapshot.
func (s *snapshot) evaluate(ctx context.Context, t Task) (*Info, error) {
	if s.inLoop && !s.pinned && !s.mayHold { // only a pinned index lets the task see the same round
		s.outdated.Store(true)
		return nil, errOutdated
	}
	check := &api.ReadVariables{Unchanged: []*api.Stamp{s.stamps[t.Namespace]}}
	if s.mayHold || s.pinned { // a task in the namespace would wait for the reader, and sees only the present
		t.Namespace, t.Source = "", fmt.Sprintf("import n %q; n.%s", nsimport.Prefix+t.Namespace, t.Source)
		if s.c.conn.DefaultEngine != "" {
			t.Engine = "vm" // only the vm imports namespaces
		}
	}
	q, err := t.request(true)
	if err != nil {
		return nil, err
	}
	if s.pinned {
		q.Work.ReadAt = s.index
	}
	r, err := s.c.conn.Do(ctx, conn.SubmitCall(ctx, q), true)
	if err != nil {
		return nil, err
	}
	info, err := s.c.awaitFinal(ctx, r.GetTask())
	if s.pinned && err == nil || info == nil {
		return info, err
	}
	if _, err := s.request(ctx, check); err != nil { // a change can also be the reason for a failure
		return nil, err
	}
	return info, err
}

// viewReadBytes limits the large values that a view downloads and decodes at the same time. Two values always fit.
const viewReadBytes = 12 << 20

// snapshotTries is the number of tries to read a view at one moment.
const snapshotTries = 5

var errKeptChanging = fmt.Errorf("%w: the namespaces kept changing, and the farm could not keep one version of them: read fewer or smaller values", ErrConflict)

// eachValue is View.each for a function that reads the variable key. All values belong to one moment.
// If that is impossible, the error is errKeptChanging.
func (v *View) eachValue(ctx context.Context, key string, fn func(i int, n *Namespace) error) error {
	var question sync.WaitGroup // the check for loops runs beside the read, and so adds no round trip
	question.Go(func() { v.warnOfUnfinishedLoop(ctx) })
	defer question.Wait()
	for try := range snapshotTries {
		s := newSnapshot(v.c, v.stale && try == 0) // only the leader runs tasks at a pinned index
		s.pin = try > 0
		err := s.load(ctx, key, v.names)
		if !s.outdated.Load() {
			credit := semaphore.NewWeighted(viewReadBytes)
			err = v.each(func(i int, n *Namespace) error {
				n.snapshot = s
				if err != nil {
					return fmt.Errorf("get %s in %s: %w", key, n.name, err)
				}
				size := int64(min(s.values[variableName{n.name, key}].GetVariable().GetParts().GetSize(), viewReadBytes/2))
				if credit.Acquire(ctx, size) != nil {
					return conn.ContextError(ctx)
				}
				defer credit.Release(size)
				return fn(i, n)
			})
		}
		if !s.outdated.Load() {
			return err
		}
	}
	if len(v.names) == 1 { // one read is one moment
		return v.each(fn)
	}
	return v.each(func(_ int, n *Namespace) error { return fmt.Errorf("get %s in %s: %w", key, n.name, errKeptChanging) })
}
