package job

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"iter"
	"reflect"
	"sync"

	"farm/cmd/farm/internal/connect"
	"farm/tasks"
)

// continueAsStored returns the map that continues a job whose files were read with records.ReaderOptions.AsStored, as
// release 0.3 reads them. It returns nil if the existing job has other inputs than these.
func (o *jobOptions) continueAsStored(ctx context.Context, conn *connect.Connection) *tasks.MapRun {
	if o.inputs.once || o.inputs.sweep.given() {
		return nil
	}
	stored := o.inputs.Reader
	stored.AsStored = true
	run := conn.Map(o.Map, stored.Records(false))
	if run.Check(ctx) != nil {
		return nil
	}
	o.tellAsStored()
	return run
}

func (o *jobOptions) tellAsStored() {
	o.inputs.Streams.Message("job %s continues with its table as an earlier version of farm has read it, which differs from what --preview shows; "+
		"a job with another --id gets those inputs, but runs the work a second time", o.ID)
}

// keepOriginals lets originals hold the unconverted JSON records of a pipe by their positions, until streamAsStored takes them.
func (in *inputs) keepOriginals() {
	in.originals = new(sync.Map)
	in.Converted = func(position int64, original json.RawMessage) { in.originals.Store(position, original) }
}

// streamAsStored is like continueAsStored for inputs that can be read only once. The first record that the reader has
// converted decides: if the existing job has it without this conversion, all records stay unconverted.
func (o *jobOptions) streamAsStored(ctx context.Context, conn *connect.Connection, inputs iter.Seq2[json.RawMessage, error]) iter.Seq2[json.RawMessage, error] {
	_, err := conn.JobHandle(o.ID).Get(ctx) // the map itself reports a farm that does not answer
	isNew := errors.Is(err, tasks.ErrNotFound)
	return func(yield func(json.RawMessage, error) bool) {
		position, decided, asStored := int64(0), isNew, false
		for input, err := range inputs {
			kept, _ := o.inputs.originals.LoadAndDelete(position)
			original, isConverted := kept.(json.RawMessage)
			if isConverted && !decided {
				decided, asStored = true, sameJSON(original, storedInput(ctx, conn, o.ID, uint64(position)))
				if asStored {
					o.tellAsStored()
				}
			}
			if isConverted && asStored {
				input = original
			}
			if !yield(input, err) {
				return
			}
			position++
		}
	}
}

// storedInput returns the input that a job has at a position. It returns nil if the farm does not show one.
func storedInput(ctx context.Context, conn *connect.Connection, job string, position uint64) json.RawMessage {
	const largestPage = 1000
	for cursor := ""; ; {
		page, err := conn.JobResultPage(ctx, job, cursor, int(min(position+1, largestPage)))
		if err != nil {
			return nil
		}
		for _, r := range page.Results {
			if r.Position == position {
				return r.Input
			}
		}
		cursor = page.Next
		if cursor == "" {
			return nil
		}
	}
}

// sameJSON reports whether two texts are the same JSON value, with the same spelling of their numbers.
func sameJSON(a, b json.RawMessage) bool {
	decode := func(text json.RawMessage, value *any) bool {
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		return d.Decode(value) == nil
	}
	var x, y any
	return decode(a, &x) && decode(b, &y) && reflect.DeepEqual(x, y)
}
