package live

import (
	"bytes"
	"context"
	"fmt"
	"go/types"
	"reflect"

	"farm/engine/cell"
	"farm/internal/text/plainjson"
	ns "farm/namespace"
	"farm/namespace/internal/farm"
	"farm/namespace/value"
)

// A message carries each argument twice. The encoded value is exact, but fits only a type with the
// same name and structure. The JSON serves all other types. If the messages of a task would
// exceed their limit, they lose the JSON that their receivers can write themselves.

// send is farm.Send.
func (s *hostPackages) send(namespace, function string, args ...any) string {
	if namespace == "" || function == "" {
		panic("farm.Send: a message needs a namespace and a function")
	}
	t, encoded := farm.Task{Namespace: namespace, Call: function}, make([][]byte, len(args))
	for i, arg := range args {
		encoded[i], _ = value.FromGo(arg) // JSON may omit the part that cannot be encoded
		j, err := plainjson.Marshal(arg)
		if err != nil && encoded[i] != nil {
			j, err = value.Marshal(encoded[i], 0, value.MarshalOptions{})
		}
		if err != nil {
			panic(fmt.Sprintf("farm.Send: argument %d: %v", i+1, err))
		}
		t.Inputs = append(t.Inputs, string(j))
	}
	return s.submissions.Load().submitWith("farm.Send", t, farm.Needs{}, farm.Options{}, encoded)
}

// dropSecondForms removes the JSON that follows from an encoded value, in the submitted messages and
// in the next one.
func (s *submissions) dropSecondForms(next *ns.Submission) {
	dropSecondForm(next)
	for i := range s.list {
		s.bytes -= dropSecondForm(&s.list[i])
	}
}

// dropSecondForm does this for one message, and returns the number of removed bytes.
func dropSecondForm(x *ns.Submission) (removed int) {
	for i, encoded := range x.Encoded {
		if encoded == nil || len(x.Inputs[i]) == 0 {
			continue
		}
		if j, err := value.Marshal(encoded, 0, value.MarshalOptions{}); err == nil && bytes.Equal(j, x.Inputs[i]) {
			removed, x.Inputs[i] = removed+len(j), nil
		}
	}
	return removed
}

// messageJSON returns the JSON of argument i of a message.
func (t *tx) messageJSON(i int) ([]byte, error) {
	if j := t.run.Inputs[i]; len(j) > 0 {
		return j, nil
	}
	return value.Marshal(t.encodedInput(i), 0, value.MarshalOptions{})
}

// setMessageArgs sets the parameters of a function from the arguments of a message.
func (t *tx) setMessageArgs(ctx context.Context, u *unit) error {
	fixed, given := len(u.In), len(t.run.Inputs)
	if u.Variadic {
		fixed--
	}
	if given < fixed || given > fixed && !u.Variadic {
		return fmt.Errorf("wrong number of arguments: %s takes %d, the message has %d", t.run.Call, fixed, given)
	}
	for _, v := range u.In {
		t.inst.vars[v.Name].clear()
	}
	for i := range given {
		v := u.In[min(i, fixed)]
		to := t.inst.vars[v.Name].v
		if i >= fixed {
			to.Set(reflect.Append(to, reflect.Zero(to.Type().Elem())))
			v, to = cell.Var{Type: v.Type.(*types.Slice).Elem()}, to.Index(i-fixed)
		}
		if t.setExactly(v.Type, to, t.encodedInput(i)) {
			continue
		}
		j, err := t.messageJSON(i)
		if err == nil {
			err = t.setFromJSON(ctx, v, to, j)
		}
		if err != nil {
			return fmt.Errorf("%w: argument %d of %s: %w", ns.ErrBadValue, i+1, t.run.Call, err)
		}
	}
	return nil
}

// setExactly sets a parameter from an encoded value, and reports whether the types agree.
func (t *tx) setExactly(typ types.Type, to reflect.Value, encoded []byte) bool {
	codec, rt := t.codec(t.env, t.live.lim.Value), to.Type()
	if engine, ok := codec.Engine.(value.FuncEngine); ok && types.IsInterface(typ) {
		text, err := value.TypeString(encoded, 0)
		if err == nil {
			typ, rt, err = engine.TypeOf(text)
		}
		if err != nil || !rt.AssignableTo(to.Type()) {
			return false
		}
	}
	v := reflect.New(rt).Elem()
	if codec.Decode(encoded, []value.Root{{Name: "argument", Type: typ, Value: v}}) != nil {
		return false
	}
	to.Set(v)
	return true
}
