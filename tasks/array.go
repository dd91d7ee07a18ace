package tasks

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"farm/internal/api"
	"farm/internal/namespace/form"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
)

// SetArray is like [Var.Push] for numbers whose type is only known at run time, such as the result
// of [ReadArray]. A new variable gets the type of the array. An existing variable keeps its type,
// and each number must fit that type exactly: 0.1 is no float32, and -0 is no integer. Otherwise
// the error is ErrInvalid, and no namespace changes. While the farm has nodes of release 0.11, an
// existing variable must have the type of the array.
func (v *View) SetArray(ctx context.Context, key string, array any) error {
	sent, err := encodeArray(reflect.ValueOf(array))
	if err == nil {
		err = v.checkOldFarm(ctx, key, array)
	}
	if err != nil {
		return err
	}
	sent.isShared = len(v.names) > 1 // all namespaces get the same value
	return v.setArrays(ctx, key, func(int) *sentValue { return sent })
}

// ScatterArray is like [Var.Scatter] for a slice, with the rules of [View.SetArray].
func (v *View) ScatterArray(ctx context.Context, key string, list any) error {
	all := reflect.ValueOf(list)
	if all.Kind() != reflect.Slice {
		return fmt.Errorf("%w: a %T is not a slice, so it has no parts", ErrInvalid, list)
	}
	if err := v.checkOldFarm(ctx, key, list); err != nil {
		return err
	}
	parts, err := v.encodeParts(all, encodeArray)
	if err != nil {
		return err
	}
	return v.setArrays(ctx, key, func(i int) *sentValue { return parts[i] })
}

// SetArrayAs is [View.SetArray] for one namespace. Unless request is empty, the call can be
// repeated like [Namespace.SetJSONAs].
//
// It serves farm's own tools. Other programs have a [Var].
func (n *Namespace) SetArrayAs(ctx context.Context, request, key string, array any) error {
	sent, err := encodeArray(reflect.ValueOf(array))
	if err == nil {
		err = n.c.View(n.name).checkOldFarm(ctx, key, array)
	}
	switch {
	case err != nil:
		return err
	case request == "":
		return n.setValue(ctx, key, sent, &api.SetKey{})
	}
	return n.setAs(ctx, request, key, sent)
}

// encodeArray encodes an array for a strict set, in which each number must fit the variable's type
// exactly.
func encodeArray(array reflect.Value) (*sentValue, error) {
	sent, err := encode(array, gotypes.Exact)
	if err == nil {
		sent.strict = true
	}
	return sent, err
}

// checkOldFarm refuses a variable of another type than the array if a node of release 0.11 may
// convert it. Such a node rounds the numbers, or gives the variable another type.
func (v *View) checkOldFarm(ctx context.Context, key string, array any) error {
	// From the feature level preparedLevel on, no node of release 0.11 remains.
	if level, err := v.c.conn.Level(ctx); err != nil || level >= preparedLevel {
		return err
	}
	if s, err := v.c.Status(ctx); err == nil && s.Level >= preparedLevel { // it has risen since the client has connected
		return nil
	}
	arrayType := fmt.Sprintf("%T", array)
	aliases := strings.NewReplacer("byte", "uint8", "rune", "int32")
	return v.c.View(v.names...).Scan(ctx, ScanOptions{Variables: []string{key}, Pages: true, Repeatable: true}, func(s *Scan) error {
		for row, err := range s.Types(ctx) {
			if err != nil {
				return err
			}
			if variable := row.Values[0]; variable.Err == nil && aliases.Replace(variable.Type) != arrayType { // the set reports the other errors
				return fmt.Errorf("nothing was set: %w: %s in %s is a %s, and nodes of release 0.11 cannot convert a %s exactly; upgrade them, or %s",
					ErrInvalid, key, row.Namespace, variable.Type, arrayType, otherTypeAdvice(key))
			}
		}
		return nil
	})
}

func otherTypeAdvice(key string) string {
	return fmt.Sprintf(`give the array the type of the variable, or delete that variable first with "farm remove NS %s"`, key)
}

// nothingSetError reduces the error of a view to the cause in its first failed namespace, and says
// that no namespace has changed.
func nothingSetError(err error) error {
	if e, ok := errors.AsType[*NamespaceError](err); ok {
		return fmt.Errorf("nothing was set: %w", e.Err)
	}
	return err
}

// setArrays sets a variable in each namespace of the view. It first converts all arrays to the
// types of the existing variables, so that a number that does not fit leaves every namespace
// unchanged.
func (v *View) setArrays(ctx context.Context, key string, arrayOf func(i int) *sentValue) error {
	err := v.each(func(i int, n *Namespace) error {
		sent := arrayOf(i)
		q := &api.SetKey{}
		sent.fillRequest(q, n.name, key)
		wantedForm, err := n.askForm(ctx, sent, q) // the type and encoding that the existing variable requires
		if err == nil {
			_, err = sent.prepare(wantedForm)
		}
		// A value that only the leader can convert is checked when it is set.
		if err == nil || errors.Is(err, form.ErrNeedsLeader) {
			return nil
		}
		if _, ok := errors.AsType[*codec.MismatchError](err); ok {
			err = fmt.Errorf("%w; %s", err, otherTypeAdvice(key))
		}
		return n.setError(key, valueError(err))
	})
	if err != nil {
		return nothingSetError(err)
	}
	return v.setEach(ctx, key, arrayOf)
}
