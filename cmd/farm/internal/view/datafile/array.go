package datafile

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"farm/cmd/farm/internal/view/usage"
	"farm/internal/tables/npy"
	"farm/internal/tables/records"
	"farm/internal/tables/scan"
	"farm/tasks"
)

// This file reads NumPy's .npy files, whose content becomes one Go value instead of a sequence of
// records.

// ReadArray reads the files as one array that takes at most limit bytes. Several files are joined
// along their first dimension. If the first file is no .npy file, ReadArray returns nil and leaves
// all files unread.
func (r *Reader) ReadArray(ctx context.Context, limit int64) (*npy.Array, error) {
	if _, err := r.CheckInputs(); err != nil {
		return nil, err
	}
	var array *npy.Array
	done := make(chan error, 1)
	go func() { // a read of a pipe can block until the process ends
		var err error
		if len(r.Paths) > 0 && r.isArray(r.Paths[0]) {
			array, err = r.joinArrays(limit)
		}
		done <- err
	}()
	select {
	case err := <-done:
		return array, err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// isArray reports whether a file is a .npy file. It leaves the errors to the reading of that file.
func (r *Reader) isArray(path string) bool {
	if path == records.Stdin {
		return r.isArrayOnStdin()
	}
	// Reading the beginning of a pipe would consume it, so judge by the name.
	if isRegular, _ := r.checkInput(path); !isRegular {
		return cmp.Or(r.Format, records.FormatOf(path)) == records.NPY
	}
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	return r.beginsArray(f, path)
}

// isArrayOnStdin is isArray for standard input, of which it consumes nothing.
func (r *Reader) isArrayOnStdin() bool {
	if r.Format != records.Auto || r.Streams.InTerm {
		return r.Format == records.NPY
	}
	// Look without a wrapper, because other formats need the *os.File for random access.
	if f, isFile := r.Streams.In.(*os.File); isFile {
		if at, err := f.Seek(0, io.SeekCurrent); err == nil {
			return r.beginsArray(io.NewSectionReader(f, at, math.MaxInt64), records.Stdin)
		}
	}
	// A pipe cannot be read twice, so later reads must use the buffer into which IsArray peeks.
	buffered := bufio.NewReader(r.Streams.In)
	r.Streams.In = buffered
	return r.IsArray(buffered, records.Stdin)
}

// beginsArray reports whether a file, which can be compressed, begins like a .npy file.
func (r *Reader) beginsArray(file io.Reader, path string) bool {
	content, _, err := scan.Decompress(file, r.Codecs)
	return err == nil && r.IsArray(content, path)
}

func (r *Reader) joinArrays(limit int64) (joined *npy.Array, err error) {
	for _, path := range r.Paths {
		next, err := r.readArray(path, limit)
		if err != nil {
			return nil, arrayError(path, err)
		}
		limit -= next.Bytes
		if joined == nil {
			joined = next
			continue
		}
		joinedRows, nextRows := reflect.ValueOf(joined.Value), reflect.ValueOf(next.Value)
		isScalar := len(joined.Shape) == 0
		if joinedRows.Type() != nextRows.Type() || isScalar || !slices.Equal(joined.Shape[1:], next.Shape[1:]) {
			return nil, usage.Errorf("%s has %v, so its rows cannot follow %v", path, next, joined)
		}
		joined.Value = reflect.AppendSlice(joinedRows, nextRows).Interface()
		joined.Shape[0] += next.Shape[0]
		joined.Bytes += next.Bytes
	}
	return joined, nil
}

func (r *Reader) readArray(path string, limit int64) (*npy.Array, error) {
	in := r.Streams.In
	if path != records.Stdin {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	}
	content, _, err := scan.Decompress(in, r.Codecs)
	if err != nil {
		return nil, err
	}
	return npy.Read(content, limit)
}

// arrayError adds the name of a .npy file to its error, and gives it the right exit code.
func arrayError(path string, err error) error {
	named := &records.FileError{File: path, Err: err}
	if errors.Is(err, npy.ErrLimit) {
		return fmt.Errorf("%w: %w", tasks.ErrLimit, named)
	}
	return dataError(named)
}

// PreviewArray prints the first rows of an array, in the JSON of "farm get".
func (r *Reader) PreviewArray(array *npy.Array) error {
	r.Streams.Message("%s: %v", strings.Join(r.Paths, ", "), array)
	rows := reflect.ValueOf(array.Value)
	if isScalar := len(array.Shape) == 0; isScalar {
		rows = reflect.ValueOf([]any{array.Value})
	}
	for i := range min(rows.Len(), PreviewRecords) {
		if _, err := fmt.Fprintf(r.Streams.JSONOut(), "%s\n", appendJSON(nil, rows.Index(i))); err != nil {
			return err
		}
	}
	return nil
}

// appendJSON appends a part of an array. NaN, infinities and complex numbers become strings.
func appendJSON(b []byte, v reflect.Value) []byte {
	if v.Kind() != reflect.Slice && v.Kind() != reflect.Array {
		number, err := json.Marshal(v.Interface())
		if err != nil {
			return strconv.AppendQuote(b, fmt.Sprint(v))
		}
		return append(b, number...)
	}
	b = append(b, '[')
	for i := range v.Len() {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendJSON(b, v.Index(i))
	}
	return append(b, ']')
}
