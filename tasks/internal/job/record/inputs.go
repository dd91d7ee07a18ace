package record

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"reflect"

	"farm/tasks/internal/conn"
)

// SameInput reports whether two inputs are the same JSON value. Like the nodes, it ignores spaces
// and the order of an object's members.
func SameInput(a json.RawMessage, b []byte) bool {
	decode := func(j []byte, v *any) bool {
		d := json.NewDecoder(bytes.NewReader(j))
		d.UseNumber()
		return d.Decode(v) == nil
	}
	if bytes.Equal(a, b) {
		return true
	}
	var x, y any
	return decode(a, &x) && decode(b, &y) && reflect.DeepEqual(x, y)
}

// StoredInput returns the input that a job has at a position, or nil if its tasks end before that.
func (f Farm) StoredInput(ctx context.Context, job string, position uint64) (json.RawMessage, error) {
	pages := f.Pages(job)
	for first := uint64(0); ; {
		t, err := pages.Find(ctx, first)
		count := uint64(len(t.GetInputs()))
		switch {
		case errors.Is(err, conn.ErrNotFound):
			return nil, nil
		case err != nil, count == 0:
			return nil, err
		case position < first+count:
			return t.Inputs[position-first], nil
		}
		first += count
	}
}
