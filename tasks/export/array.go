package export

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"

	"farm/internal/tables/npy"
	"farm/internal/tables/tablefile"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/tasks"
)

// writeArray writes a .npy file. Its header is only known at the end, so a pipe or a compressor
// gets a copy of the finished file. inPlace means that the output is neither.
func (r *Request) writeArray(ctx context.Context, out *tablefile.Output, inPlace bool) error {
	if inPlace {
		return r.buildArray(ctx, out.File)
	}
	file, err := temporaryFile()
	if err != nil {
		return err
	}
	defer file.Close()
	if err := r.buildArray(ctx, file); err != nil {
		return err
	}
	_, err = io.Copy(out, file)
	return err
}

// buildArray writes the array into an empty file, and leaves the offset of the file at its
// beginning.
func (r *Request) buildArray(ctx context.Context, file *os.File) error {
	var w *npy.Writer
	begin := func() error {
		w = npy.NewWriter(limitedFile{File: file, request: r})
		return nil
	}
	const mayLack = false // an array needs the variable in each namespace
	err := r.scan(ctx, mayLack, begin, func(row *tasks.Row) error {
		v, err := gotypes.Numbers(row.Values[0].Unit, row.Values[0].Root)
		if _, ok := errors.AsType[*codec.MismatchError](err); ok {
			err = fmt.Errorf("%w; a table, such as a .parquet file, can hold it", err)
		}
		if err == nil {
			err = r.addToArray(w, v)
		}
		return errorInVariable(err, r.variables[0], row.Namespace)
	})
	if err != nil {
		return err
	}
	size, err := w.Finish()
	if err != nil {
		return fmt.Errorf("%s: %w", r.variables[0], err)
	}
	return file.Truncate(size) // a scan that has started over can have left more bytes
}

func (r *Request) addToArray(w *npy.Writer, v reflect.Value) error {
	switch {
	case r.perElement:
		return w.AppendElements(v)
	case r.Single && len(r.view.Names()) == 1:
		return w.Set(v)
	}
	return w.Append(v)
}

// limitedFile applies MaxBytes to an array. An array can be far larger than its stored values,
// whose rows can share their memory.
type limitedFile struct {
	*os.File
	request *Request
}

func (f limitedFile) WriteAt(b []byte, offset int64) (int, error) {
	if err := f.request.checkSize(offset + int64(len(b))); err != nil {
		return 0, err
	}
	return f.File.WriteAt(b, offset)
}
