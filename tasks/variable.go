package tasks

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/base/memory"
	"farm/internal/base/memory/headroom"
	"farm/internal/base/text/plainjson"
	"farm/internal/chunk"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/valuejson"
)

const (
	// MaxJSON is the greatest size of a variable's JSON, in bytes.
	MaxJSON = valuejson.DefaultMaxJSON
	// readKeep is how long farm keeps a task that reads a variable.
	readKeep = time.Minute
)

// Variable is the value of a variable.
type Variable struct {
	JSON    json.RawMessage // the whole value, as encoding/json writes it, but also with the unexported fields of your types
	Type    string          // Go type of the variable
	Version uint64          // version of the namespace that last changed it
	Age     time.Duration   // for Stale reads: time since the node last heard from a leader
	Index   uint64          // for View.Pull: the log index of all its values; 0 if the node does not report it
	// Shown is the value for people, if JSON hides a part of it, such as the fields of a library's
	// type. It is JSON, unless it was cut after 64 KiB. Its form can change between releases.
	Shown string
	// Warning says how JSON differs from the value: it lacks data, such as the state of a random
	// generator, or it is not what the JSON methods of a program's type would write. Otherwise it
	// is empty. The text is for people.
	Warning string
}

// Variable reads a variable. If a type in it has its own JSON methods, such as MarshalJSON, a task
// in the namespace computes the JSON.
//
// Errors include ErrNotFound, ErrLimit if the JSON has more than MaxJSON bytes, and ErrInvalid if
// the value contains itself, or if JSON would have only {} for its data. After ErrInvalid, the
// returned Variable has no JSON.
func (n *Namespace) Variable(ctx context.Context, key string) (*Variable, error) {
	v, err := n.variable(ctx, key)
	if err != nil {
		return v, fmt.Errorf("get %s in %s: %w", key, n.name, err)
	}
	return v, nil
}

func (n *Namespace) variable(ctx context.Context, key string) (v *Variable, err error) {
	err = n.readVariable(ctx, key, func(r *api.Reply) error {
		v, err = n.newVariable(ctx, key, r)
		return err
	})
	return v, err
}

// Get reads a variable into v, like json.Unmarshal. It also reads unexported fields, NaN and
// infinities, and pointers that refer to one value still do in v.
//
// Prefer [Var.Get]. Use Get to read only some fields of a value, or to let the JSON methods of a
// type decode it.
func (n *Namespace) Get(ctx context.Context, key string, v any) error {
	return n.get(ctx, key, v, gotypes.Loose)
}

func (n *Namespace) get(ctx context.Context, key string, v any, mode gotypes.Mode) error {
	err := n.readVariable(ctx, key, func(r *api.Reply) error {
		stored := r.GetVariable()
		unit, err := n.encodedValue(ctx, stored)
		if err != nil {
			return err
		}
		err = decode(unit, stored, v, mode)
		// A MethodError means that a type's own JSON method must run, which takes a task.
		if _, ok := errors.AsType[*codec.MethodError](err); !ok {
			return err
		}
		j, err := n.evaluate(ctx, key)
		if err != nil {
			return err
		}
		return plainjson.Unmarshal(j, v)
	})
	if err != nil {
		return fmt.Errorf("get %s in %s: %w", key, n.name, err)
	}
	return nil
}

// readVariable reads a variable, and passes the answer to a callback. If the variable has changed
// before the callback could fetch its chunks, readVariable reads again.
func (n *Namespace) readVariable(ctx context.Context, key string, use func(*api.Reply) error) error {
	if n.snapshot != nil {
		return n.snapshot.use(variableName{n.name, key}, use)
	}
	for try := 1; ; try++ {
		r, err := n.read(ctx, n.getCall(key))
		if err != nil {
			return err
		}
		if err := use(r); !errors.Is(err, chunk.ErrMismatch) {
			return err
		}
		if try == maxReadTries {
			return fmt.Errorf("%w: the variable kept changing while it was read; try again", ErrConflict)
		}
	}
}

func (n *Namespace) getCall(key string) *api.Call {
	return &api.Call{Stale: n.stale, Op: &api.Call_Get{Get: &api.GetKey{Namespace: n.name, Key: key, Encoded: true}}}
}

// newVariable returns the Variable for an answer.
func (n *Namespace) newVariable(ctx context.Context, key string, r *api.Reply) (*Variable, error) {
	stored := r.GetVariable()
	v := &Variable{Type: stored.GetType(), Version: stored.GetVersion(), Age: time.Duration(r.Age)}
	if n.snapshot != nil {
		v.Index = n.snapshot.index
	}
	unit, err := n.encodedValue(ctx, stored)
	if err != nil {
		return nil, err
	}
	root := int(stored.GetRoot())
	encoded, options, err := variableJSON(unit, root, marshalOptions(stored))
	// A type's own JSON method must run, which takes a task.
	if _, ok := errors.AsType[*codec.MethodError](err); ok {
		encoded, err = n.evaluate(ctx, key)
	} else if err == nil {
		v.Shown = string(valuejson.Display(unit, root, encoded, valuejson.DefaultViewBytes))
		v.Warning = gotypes.ForeignJSON(unit, root, options.Methods)
	}
	if err != nil {
		return v, valueError(err)
	}
	lossWarning, err := gotypes.CheckShown(unit, root, encoded, options)
	if err == nil {
		v.JSON, v.Warning = encoded, cmp.Or(lossWarning, v.Warning)
	}
	return v, valueError(err)
}

// variableJSON returns the JSON of a variable, and the options that have written it. It leaves out
// the unexported fields if they close a cycle, need a method or exceed the limit.
func variableJSON(unit []byte, root int, plain valuejson.MarshalOptions) (json.RawMessage, valuejson.MarshalOptions, error) {
	if gotypes.MayHaveGaps(unit) { // the value may have data that plain JSON omits
		whole := plain
		whole.Unexported, whole.Gaps = true, valuejson.Gaps{}
		if j, err := valuejson.Marshal(unit, root, whole); err == nil {
			return j, whole, nil
		}
	}
	j, err := valuejson.Marshal(unit, root, plain)
	return j, plain, err
}

// marshalOptions returns options that know which JSON methods the namespace's types have.
func marshalOptions(stored *api.Variable) valuejson.MarshalOptions {
	return valuejson.MarshalOptions{Methods: func(name, method string) bool { return slices.Contains(stored.GetMethods(), name+"."+method) }}
}

// encodedValue returns the value as a unit, which is farm's own binary encoding. A unit can hold
// several values, and the root in the answer selects the variable. A large value has Parts instead,
// the manifest of its chunks, which encodedValue downloads.
func (n *Namespace) encodedValue(ctx context.Context, stored *api.Variable) ([]byte, error) {
	if stored.GetParts() == nil {
		return stored.GetUnit(), nil
	}
	if err := memory.ReserveResult(ctx, stored.GetParts().GetSize()); err != nil {
		return nil, err
	}
	b, err := n.c.conn.Download(ctx, stored.GetParts())
	if err != nil {
		return nil, err
	}
	// Skip is the length of the item's head, before the value.
	return b[min(int(stored.GetSkip()), len(b)):], nil
}

// evaluate returns the JSON of a variable. A task in the namespace computes it.
func (n *Namespace) evaluate(ctx context.Context, key string) (json.RawMessage, error) {
	run := n.c.Run
	if n.snapshot != nil {
		run = n.snapshot.evaluate
	}
	info, err := run(ctx, Task{Namespace: n.name, Source: key, Keep: readKeep})
	if err != nil {
		return nil, err
	}
	if info.Missing != "" {
		return nil, fmt.Errorf("%w: %s", ErrInvalid, info.Missing)
	}
	return info.Value, nil
}

// valueError converts an error of package codec to one of this package.
func valueError(err error) error {
	if headroom.IsRefusal(err) {
		return fmt.Errorf("%w: %w", ErrLimit, err)
	}
	if e, ok := errors.AsType[*codec.LimitError](err); ok {
		if e.What != "MaxBytes" {
			return fmt.Errorf("%w: %w", ErrLimit, err)
		}
		return fmt.Errorf("%w: its JSON has more than %d bytes", ErrLimit, e.Limit)
	}
	_, mismatch := errors.AsType[*codec.MismatchError](err)
	if _, cycle := errors.AsType[*codec.CycleError](err); cycle || mismatch {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return err
}
