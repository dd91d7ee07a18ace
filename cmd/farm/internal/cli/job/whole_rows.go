package job

import (
	"encoding/json"
	"fmt"
	"iter"
	"os"
	"sync"

	"farm/internal/tables/records"
	"farm/tasks"
)

// wholeRows keeps the rows of a table for --with-inputs, if the function has several parameters.
// The job stores only its arguments, so the other columns wait in a temporary file until their
// results arrive.
type wholeRows struct {
	parameters []string

	mu   sync.Mutex
	file *os.File // nil until a row has other columns
	ends []int64  // for each input, the end of its row in the file; a row without other columns is empty
}

// arguments reduces each input to the arguments of the function, and keeps the whole rows. The
// result can be ranged over as often as the inputs.
func (w *wholeRows) arguments(inputs iter.Seq2[json.RawMessage, error]) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		position := 0
		for input, err := range inputs {
			arguments, isRow := records.Arguments(input, w.parameters)
			if !isRow {
				input = nil // there are no other columns to keep
			}
			if err == nil {
				err = w.keep(position, input)
			}
			if !yield(arguments, err) {
				return
			}
			position++
		}
	}
}

// keep stores the row of an input, unless an earlier pass over the inputs has stored it.
func (w *wholeRows) keep(position int, row []byte) (err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if position < len(w.ends) {
		return nil
	}
	w.ends = append(w.ends, w.rowStart(position)+int64(len(row)))
	if len(row) == 0 {
		return nil
	}
	if w.file == nil {
		if w.file, err = os.CreateTemp("", "farm-rows-"); err != nil {
			return err
		}
		os.Remove(w.file.Name()) // it stays readable through the open file
	}
	_, err = w.file.Write(row)
	return err
}

// rowStart returns the offset of a row in the file.
func (w *wholeRows) rowStart(position int) int64 {
	if position == 0 {
		return 0
	}
	return w.ends[position-1]
}

// inputOf returns the input of a result with all its columns. w can be nil.
func (w *wholeRows) inputOf(result tasks.InputResult) (json.RawMessage, error) {
	if w == nil || result.Joined {
		return result.Input, nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if result.Position >= uint64(len(w.ends)) {
		return nil, fmt.Errorf("the job has a result for input %d, which this command has not read; \"farm job results --with-inputs\" writes the stored inputs", result.Position)
	}
	start := w.rowStart(int(result.Position))
	row := make([]byte, w.ends[result.Position]-start)
	if len(row) == 0 {
		return result.Input, nil
	}
	_, err := w.file.ReadAt(row, start)
	return row, err
}

// close releases the rows. w can be nil.
func (w *wholeRows) close() {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.file != nil {
		_ = w.file.Close() // nobody needs the rows
	}
}
