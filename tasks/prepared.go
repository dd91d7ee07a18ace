package tasks

import (
	"context"
	"errors"
	"sync"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/namespace/form"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
)

// A value must be converted to the type of its variable before it is stored as an item, an entry of
// its namespace. The leader does that for small values. For a large value, the client asks the
// leader for the variable's form, which describes the conversion, and makes and uploads the item
// itself. It does so only once for all namespaces with the same form.

// maxForms is how often the client makes an item for one set, if other sets keep changing the
// variable's form.
const maxForms = 3

// preparedItem is the item of a value in one form.
type preparedItem struct {
	once sync.Once
	err  error // of form.Form.Make
	upload
}

// otherFormError is the answer to a set whose item has an outdated form. The set has changed
// nothing.
type otherFormError struct{ form form.Form }

func (otherFormError) Error() string { return "the type of the variable has changed" }

// doChange makes a call that changes the namespace. Its error can be otherFormError.
func (n *Namespace) doChange(ctx context.Context, msg *api.Call) (*api.Reply, error) {
	r, err := n.c.doLong(ctx, msg)
	// An answer with a variable refuses the item, and has the present form.
	if answer := r.GetVariable(); answer != nil {
		return nil, otherFormError{answer.Unit}
	}
	return r, err
}

// askForm returns the form of a variable for a value. q is the request of the set, without a value.
func (n *Namespace) askForm(ctx context.Context, sent *sentValue, q *api.SetKey) (form.Form, error) {
	// A set whose Prepared has no item changes nothing, and its answer has the form.
	ask := &api.SetKey{Id: NewID(), Namespace: q.Namespace, Key: q.Key, Strict: q.Strict, Example: q.Example,
		Unit: q.Unit, Mode: q.Mode, Prepared: &api.PreparedItem{Types: sent.types()}}
	r, err := n.c.do(ctx, &api.Call{Op: &api.Call_Set{Set: ask}})
	return r.GetVariable().GetUnit(), err
}

// types returns what the leader needs of a value to find its form.
func (v *sentValue) types() []byte {
	if !v.isUnit || v.mode != gotypes.Exact {
		return nil
	}
	sample, _ := codec.Types(v.data) // this process has encoded it
	return sample
}

// convert returns the value's item in a form. The item comes in two parts, so that a large value
// needs no copy.
func (v *sentValue) convert(f form.Form) (beginning, rest []byte, err error) {
	head := f.HeadFor(v.data) // not nil if the item is this head followed by the unchanged value
	switch {
	case head == nil || v.mode != gotypes.Exact:
		return f.Make(form.Source{Value: v.bytes(), Unit: v.isUnit, Strict: v.strict, Mode: v.mode})
	case v.elements != nil:
		return append(head, v.data...), v.elements, nil
	}
	return head, v.data, nil
}

// itemFor returns the item that all sets with a form share. It may not be made yet.
func (v *sentValue) itemFor(f form.Form) *preparedItem {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.prepared == nil {
		v.prepared = map[string]*preparedItem{}
	}
	if v.prepared[string(f)] == nil {
		v.prepared[string(f)] = &preparedItem{}
	}
	return v.prepared[string(f)]
}

// prepare returns the item of the value in a form.
func (v *sentValue) prepare(f form.Form) (*preparedItem, error) {
	item := v.itemFor(f)
	item.once.Do(func() {
		var beginning, rest []byte
		beginning, rest, item.err = v.convert(f)
		if item.err == nil && len(beginning)+len(rest) > MaxItemBytes {
			item.err = form.ErrNeedsLeader // the leader's refusal names the limit
		}
		if types, _ := codec.Types(rest); v.elements == nil && len(types) > chunk.MinFirstBytes {
			item.err = form.ErrNeedsLeader // the leader looks for the types in the first chunk
		}
		if item.err == nil {
			item.setChunks(transfer.SplitWithHead(beginning, rest, chunk.Long))
		}
	})
	return item, item.err
}

// setPrepared makes a set with an item that the client has made. It returns form.ErrNeedsLeader if
// there is no such item, and has then changed nothing.
func (n *Namespace) setPrepared(ctx context.Context, sent *sentValue, q *api.SetKey) error {
	f, err := n.askForm(ctx, sent, q)
	if err != nil {
		return n.setError(q.Key, err)
	}
	for range maxForms {
		item, err := sent.prepare(f)
		if err != nil {
			break // the leader converts the value, or reports the error
		}
		if err := item.send(ctx, n.c); err != nil {
			return n.setError(q.Key, err)
		}
		request := proto.CloneOf(q)
		request.Prepared = &api.PreparedItem{Types: sent.types(), Form: f, Item: item.manifest}
		err = n.sendSet(ctx, request)
		other, isOutdated := errors.AsType[otherFormError](err)
		if !isOutdated {
			return err
		}
		f = other.form
	}
	return form.ErrNeedsLeader
}
