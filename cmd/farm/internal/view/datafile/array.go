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

// ReadArray reads the files as one array that takes at most limit bytes. Several files are joined
// along their first dimension. If the first file is no .npy file, ReadArray returns nil and leaves
// all files unread.
func (o *Reader) ReadArray(ctx context.Context, limit int64) (*npy.Array, error) {
	if _, err := o.CheckInputs(); err != nil {
		return nil, err
	}
	var array *npy.Array
	done := make(chan error, 1)
	go func() { // a read of a pipe can block until the process ends
		var err error
		if len(o.Paths) > 0 && o.isArray(o.Paths[0]) {
			array, err = o.joinArrays(limit)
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
func (o *Reader) isArray(path string) bool {
	if path == records.Stdin {
		return o.isArrayOnStdin()
	}
	// Reading the beginning of a pipe would consume it, so judge by the name.
	if isRegular, _ := o.checkInput(path); !isRegular {
		return cmp.Or(o.Format, records.FormatOf(path)) == records.NPY
	}
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	return o.beginsArray(f, path)
}

func (o *Reader) isArrayOnStdin() bool {
	if o.Format != records.Auto || o.Streams.InTerm {
		return o.Format == records.NPY
	}
	// Look without a wrapper, because other formats need the *os.File for random access.
	if f, isFile := o.Streams.In.(*os.File); isFile {
		if at, err := f.Seek(0, io.SeekCurrent); err == nil {
			return o.beginsArray(io.NewSectionReader(f, at, math.MaxInt64), records.Stdin)
		}
	}
	buffered := bufio.NewReader(o.Streams.In)
	o.Streams.In = buffered
	return o.IsArray(buffered, records.Stdin)
}

func (o *Reader) beginsArray(file io.Reader, path string) bool {
	content, _, err := scan.Decompress(file, o.Codecs)
	return err == nil && o.IsArray(content, path)
}

func (o *Reader) joinArrays(limit int64) (all *npy.Array, err error) {
	for _, path := range o.Paths {
		next, err := o.readArray(path, limit)
		if err != nil {
			return nil, arrayError(path, err)
		}
		limit -= next.Bytes
		if all == nil {
			all = next
			continue
		}
		first, second := reflect.ValueOf(all.Value), reflect.ValueOf(next.Value)
		if first.Type() != second.Type() || len(all.Shape) == 0 || !slices.Equal(all.Shape[1:], next.Shape[1:]) {
			return nil, usage.Errorf("%s has %v, so its rows cannot follow %v", path, next, all)
		}
		all.Value = reflect.AppendSlice(first, second).Interface()
		all.Shape[0], all.Bytes = all.Shape[0]+next.Shape[0], all.Bytes+next.Bytes
	}
	return all, nil
}

func (o *Reader) readArray(path string, limit int64) (*npy.Array, error) {
	in := o.Streams.In
	if path != records.Stdin {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	}
	content, _, err := scan.Decompress(in, o.Codecs)
	if err != nil {
		return nil, err
	}
	return npy.Read(content, limit)
}

// arrayError is dataError for a .npy file.
func arrayError(path string, err error) error {
	named := &records.FileError{File: path, Err: err}
	if errors.Is(err, npy.ErrLimit) {
		return fmt.Errorf("%w: %w", tasks.ErrLimit, named)
	}
	return dataError(named)
}

// PreviewArray prints the first rows of an array, in the JSON of "farm get".
func (o *Reader) PreviewArray(array *npy.Array) error {
	o.Streams.Message("%s: %v", strings.Join(o.Paths, ", "), array)
	rows := reflect.ValueOf(array.Value)
	if len(array.Shape) == 0 {
		rows = reflect.ValueOf([]any{array.Value})
	}
	for i := range min(rows.Len(), PreviewRecords) {
		if _, err := fmt.Fprintf(o.Streams.JSONOut(), "%s\n", appendJSON(nil, rows.Index(i))); err != nil {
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
