package tasks

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/work/nsimport"
	"farm/tasks/internal/conn"
)

// variableName identifies a variable.
type variableName struct{ namespace, key string }

// snapshot reads variables that all belong to one log index. Each further request checks that the
// namespaces of the earlier ones are unchanged. If they have changed, the node answers from the
// index that it has pinned for the snapshot; without one, the snapshot is outdated.
//
// The check uses content versions, which protobuf calls stamps. Each identifies one content of a
// namespace. The snapshot of a scan can instead hold its index: the node keeps the old values until
// the scan releases them, so the requests need no check.
type snapshot struct {
	c               *Client
	task            string // ID of the task whose handler reads, or empty
	denied          bool   // the token of that task does not apply to a namespace that it has read
	stale           bool
	mayHold         bool   // the reader may have reserved the namespaces, so that their tasks wait for it
	pin             bool   // ask the node to keep the index; that costs more, so first tries do not
	pinned          bool   // the node keeps it
	scan            uint64 // with pin: ask the node to hold the index for the scan with this random number
	held            bool   // the node holds it; those of release 0.11 only pin it
	inLoop          bool   // a loop runs in one of the namespaces
	index           uint64
	contentVersions map[string]*api.Stamp
	values          map[variableName]*api.Reply
	outdated        *atomic.Bool // the farm no longer has a value that the snapshot needs
}

var errOutdated = fmt.Errorf("%w: a namespace has changed since the first read", ErrConflict)

func newSnapshot(c *Client, stale bool) *snapshot {
	return &snapshot{c: c, stale: stale, contentVersions: map[string]*api.Stamp{}, values: map[variableName]*api.Reply{}, outdated: new(atomic.Bool)}
}

// lose marks the snapshot as outdated, and returns errOutdated.
func (s *snapshot) lose() error {
	s.outdated.Store(true)
	return errOutdated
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
		r, err := s.fetch(ctx, keys, false)
		if err != nil {
			return err
		}
		keys = s.keep(keys, r)
	}
	return nil
}

// fetch makes one request for variables. The answer can lack the later ones, but has at least one
// if any are wanted.
func (s *snapshot) fetch(ctx context.Context, keys []*api.GetKey, typesOnly bool) (*api.Reply, error) {
	q := &api.ReadVariables{Keys: keys[:min(len(keys), api.MaxReadVariables)], Task: s.task, TypesOnly: typesOnly}
	advances := false // whether the snapshot moves on to the index of this answer
	if !s.held {
		q.Unchanged, advances = s.conditions(q.Keys)
		q.Pin = s.pin && advances
	}
	if s.index == 0 { // the first request, which chooses the index
		q.Scan = s.scan
	}
	r, err := s.request(ctx, q)
	if err != nil {
		return nil, err
	}
	list := r.GetVariables()
	if n := len(list.GetValues()); n < min(len(keys), 1) || n > len(q.Keys) {
		return nil, fmt.Errorf("%w: the node has answered with %d of %d variables", ErrInvalid, n, len(q.Keys))
	}
	s.inLoop = s.inLoop || list.GetInLoop()
	if advances {
		s.index, s.pinned, s.held = list.GetIndex(), list.GetPinned(), list.GetHeld()
	}
	if !s.held {
		s.keepContentVersions(list)
	}
	return r, nil
}

func (s *snapshot) keepContentVersions(list *api.VariableList) {
	for _, contentVersion := range list.GetStamps() {
		if contentVersion.Namespace != "" {
			s.contentVersions[contentVersion.Namespace] = contentVersion
		}
	}
}

// keep stores the values of an answer, and returns the keys that it lacks.
func (s *snapshot) keep(keys []*api.GetKey, r *api.Reply) (rest []*api.GetKey) {
	values := r.GetVariables().GetValues()
	for i, v := range values {
		// The task's token lacks the right for the namespace.
		if v.Error.GetCode() == api.Code_DENIED && s.contentVersions[keys[i].Namespace] != nil {
			s.denied = true
		}
		s.values[variableName{keys[i].Namespace, keys[i].Key}] = replyOf(r, v)
	}
	return keys[len(values):]
}

// replyOf returns one value of an answer in the form of the answer to a single read.
func replyOf(list *api.Reply, v *api.VariableOrError) *api.Reply {
	return &api.Reply{Age: list.Age, Error: v.Error, Result: &api.Reply_Variable{Variable: v.Variable}}
}

// conditions returns the content versions that must be current for a read. If the read has a new
// namespace, the snapshot advances to the newest index, at which all earlier reads must still hold.
func (s *snapshot) conditions(keys []*api.GetKey) (unchanged []*api.Stamp, advances bool) {
	for _, k := range keys {
		if s.contentVersions[k.Namespace] == nil {
			return s.reads(), true
		}
		unchanged = append(unchanged, s.contentVersions[k.Namespace])
	}
	return unchanged, s.index == 0
}

func (s *snapshot) reads() []*api.Stamp { return slices.Collect(maps.Values(s.contentVersions)) }

func (s *snapshot) request(ctx context.Context, q *api.ReadVariables) (*api.Reply, error) {
	if s.pinned {
		q.At = s.index
	}
	if s.held {
		q.Scan = s.scan
	}
	r, err := s.c.conn.Do(ctx, &api.Call{Stale: s.stale, Op: &api.Call_ReadVariables{ReadVariables: q}}, false)
	ignoresHold := err == nil && s.held && !r.GetVariables().GetHeld() // a node of release 0.11 has become the leader
	if errors.Is(err, ErrConflict) || ignoresHold {
		return nil, s.lose()
	}
	return r, err
}

// use passes a loaded variable to fn. Several goroutines can call it, but not during load.
func (s *snapshot) use(name variableName, fn func(*api.Reply) error) error {
	r := s.values[name]
	if r.Error != nil {
		return conn.ReplyError(r.Error)
	}
	// ErrMismatch: the farm no longer has the chunks of a large value.
	if err := fn(r); !errors.Is(err, chunk.ErrMismatch) {
		return err
	}
	return s.lose()
}

// evaluate runs t, which computes the JSON of a variable. The source of t is the name of that
// variable. The result belongs to the index of the snapshot.
func (s *snapshot) evaluate(ctx context.Context, t Task) (*Info, error) {
	if s.inLoop && !s.pinned && !s.mayHold { // only a pinned index lets the task see the same round
		return nil, s.lose()
	}
	if s.stale && s.pinned { // only the leader runs tasks at a pinned index
		return nil, s.lose()
	}
	check := &api.ReadVariables{Unchanged: []*api.Stamp{s.contentVersions[t.Namespace]}}
	// A task in the namespace would wait for the reader, and would see only the present, so import
	// the namespace into a private task.
	if s.mayHold || s.pinned {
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
	if (s.pinned && err == nil) || info == nil { // a success at a pinned index needs no check
		return info, err
	}
	if _, err := s.request(ctx, check); err != nil { // a change can also be the reason for a failure
		return nil, err
	}
	return info, err
}

var errKeptChanging = fmt.Errorf("%w: the namespaces kept changing, and the farm could not keep one version of them: read fewer or smaller values", ErrConflict)

// scanVariable is View.Scan for the functions that return a variable of all namespaces. Their
// results must fit View.Names, so it does not match patterns again.
func (v *View) scanVariable(ctx context.Context, key string, read func(*Scan) error) error {
	var question sync.WaitGroup // the check for loops runs beside the read, and so adds no round trip
	question.Go(func() { v.warnOfUnfinishedLoop(ctx) })
	defer question.Wait()
	fixed := *v
	fixed.selection = "" // without a selection, Scan keeps the names
	err := fixed.Scan(ctx, ScanOptions{Variables: []string{key}, Repeatable: true}, read)
	if errors.Is(err, errMomentLost) { // these functions have no option for pages
		return errKeptChanging
	}
	return err
}

// eachValue is View.each for a function that reads the variable key. All values belong to one
// moment. If that is impossible, the error is errKeptChanging.
func (v *View) eachValue(ctx context.Context, key string, fn func(i int, n *Namespace) error) error {
	errs := make([]error, len(v.names))
	err := v.scanVariable(ctx, key, func(s *Scan) error {
		return s.pass(ctx, passOptions{share: viewReadBytes / 2}, func(r *Row) func() error {
			errs[r.position] = fn(r.position, r.reader())
			return func() error { return nil }
		})
	})
	if err != nil {
		return v.failRead(key, err)
	}
	return v.errorOf(errs)
}

// wholeReadError marks the error of a read that has no results in any namespace.
type wholeReadError struct{ error }

func (e wholeReadError) Unwrap() error { return e.error }

// failRead returns the error of a read that has failed in all namespaces.
func (v *View) failRead(key string, err error) error {
	return v.each(func(_ int, n *Namespace) error {
		return fmt.Errorf("get %s in %s: %w", key, n.name, wholeReadError{err})
	})
}
