package tasks

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/work/nsimport"
	"farm/tasks/internal/conn"
)

// variableName identifies a variable.
type variableName struct{ namespace, key string }

// snapshot reads variables that all belong to one log index, although it needs several requests. It
// has three ways to ensure that:
//
//   - Each request checks that the namespaces of the earlier ones are unchanged. It compares their
//     content versions, which protobuf calls stamps. After a change, the snapshot is outdated.
//   - With a pin, the node keeps the state of the index, and answers from it after such a change.
//   - With a hold, which only scans have, the node keeps the old values until the scan releases
//     them. The requests then need no check.
type snapshot struct {
	c               *Client
	stale           bool   // any node may answer, see Namespace.Stale
	task            string // ID of the task whose handler reads, or empty
	mayHaveReserved bool   // the reader may have reserved the namespaces, so that their tasks wait for it
	wantsPin        bool   // ask for a pin; that costs more, so first tries do not
	scanID          uint64 // unless it is 0: also ask for a hold under this random number

	index           uint64                // 0 before the first answer
	pinned          bool                  // the node has granted the pin
	held            bool                  // the node has granted the hold
	inLoop          bool                  // a loop runs in one of the namespaces
	denied          bool                  // the token of the task does not apply to a namespace that it has read
	contentVersions map[string]*api.Stamp // by namespace
	values          map[variableName]*api.Reply
	outdated        *atomic.Bool // the farm no longer has a value that the snapshot needs
}

var errOutdated = fmt.Errorf("%w: a namespace has changed since the first read", ErrConflict)

func newSnapshot(c *Client, stale bool) *snapshot {
	return &snapshot{c: c, stale: stale, contentVersions: map[string]*api.Stamp{}, values: map[variableName]*api.Reply{}, outdated: new(atomic.Bool)}
}

// markOutdated marks the snapshot as outdated, and returns errOutdated.
func (s *snapshot) markOutdated() error {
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
		r, err := s.fetch(ctx, keys, false /* typesOnly */)
		if err != nil {
			return err
		}
		keys = s.storeValues(keys, r)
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
		q.Pin = s.wantsPin && advances
	}
	if s.index == 0 { // the first request, which chooses the index
		q.Scan = s.scanID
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

// storeValues stores the values of an answer, and returns the keys that it lacks.
func (s *snapshot) storeValues(keys []*api.GetKey, r *api.Reply) (rest []*api.GetKey) {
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

// reads returns the content versions of all namespaces that the snapshot has read.
func (s *snapshot) reads() []*api.Stamp { return slices.Collect(maps.Values(s.contentVersions)) }

// request sends a request with the snapshot's pin or hold. If the node refuses it, the snapshot is
// outdated.
func (s *snapshot) request(ctx context.Context, q *api.ReadVariables) (*api.Reply, error) {
	if s.pinned {
		q.At = s.index
	}
	if s.held {
		q.Scan = s.scanID
	}
	r, err := s.c.do(ctx, &api.Call{Stale: s.stale, Op: &api.Call_ReadVariables{ReadVariables: q}})
	if errors.Is(err, ErrConflict) {
		return nil, s.markOutdated()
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
	return s.markOutdated()
}

// evaluate runs t, which computes the JSON of a variable. The source of t is the name of that
// variable. The result belongs to the index of the snapshot.
func (s *snapshot) evaluate(ctx context.Context, t Task) (*Info, error) {
	if s.inLoop && !s.pinned && !s.mayHaveReserved { // only a pinned index lets the task see the same round
		return nil, s.markOutdated()
	}
	if s.stale && s.pinned { // only the leader runs tasks at a pinned index
		return nil, s.markOutdated()
	}
	check := &api.ReadVariables{Unchanged: []*api.Stamp{s.contentVersions[t.Namespace]}}
	// A task in the namespace would wait for the reader, and would see only the present, so import
	// the namespace into a private task.
	if s.mayHaveReserved || s.pinned {
		t.Source = fmt.Sprintf("import n %q; n.%s", nsimport.Prefix+t.Namespace, t.Source)
		t.Namespace = ""
		if s.c.conn.DefaultEngine != "" {
			t.Engine = "vm" // only the vm imports namespaces
		}
	}
	q, err := t.request(true /* wait */)
	if err != nil {
		return nil, err
	}
	if s.pinned {
		q.Work.ReadAt = s.index
	}
	r, err := s.c.doLong(ctx, conn.SubmitCall(ctx, q))
	if err != nil {
		return nil, err
	}
	info, err := s.c.awaitFinal(ctx, r.GetTask())
	if (s.pinned && err == nil) || info == nil { // a success at a pinned index needs no check
		return info, err
	}
	// Check that the namespace is unchanged, also after a failure, which a change can have caused.
	if _, err := s.request(ctx, check); err != nil {
		return nil, err
	}
	return info, err
}
