// Package export writes the variables of namespaces to a table or an array. "farm get --out",
// "farm gather --out", the notebook and the HTTP API all use it. It is not a part of package tasks,
// because its libraries are large.
//
//	accounts, err := c.Select(ctx, "acct-*")
//	notes, err := export.Get(accounts, "Money", "Owner").Save(ctx, "accounts.parquet")
//
// The name of the file chooses the format: .parquet, .csv, .tsv, .xlsx, .json, or .npy for an array
// of NumPy. Other names get JSON Lines, and a further .gz or .zst compresses the file.
//
// All values belong to one moment, as in a snapshot of the farm. They come from their stored form,
// so NaN, negative zero, bytes, times and 64-bit integers arrive exactly. The process holds about
// one namespace in memory, and the others in temporary files.
package export

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"farm/internal/base/disk/atomicfile"
	"farm/internal/base/memory/headroom"
	"farm/internal/tables/npy"
	"farm/internal/tables/records"
	"farm/internal/tables/tablefile"
	"farm/internal/value/codec"
	"farm/tasks"
)

// Request describes the content of a file. Create it with [Get] or [Gather].
type Request struct {
	Options
	view       *tasks.View
	variables  []string
	perElement bool // each element is a row, and not each namespace
}

// Options are the options of a Request. The zero value is valid.
type Options struct {
	// Pages accepts values from several moments, if the farm cannot keep one. See
	// tasks.ScanOptions.
	Pages bool
	// RawCSV writes the texts in CSV and TSV unchanged. Otherwise those that a spreadsheet would
	// evaluate get an apostrophe.
	RawCSV bool
	// Single means that the view of Get is one namespace, and no group. An array is then its value,
	// without a first dimension for the namespaces.
	Single bool
	// MaxBytes limits the size of the stored values, and also that of their rows. 0 means no limit.
	MaxBytes int64
}

// Get returns the request for one row for each namespace of a view. A table has the column
// "namespace" with its name, and a column for each variable. A cell is empty if its namespace lacks
// the variable.
func Get(v *tasks.View, variables ...string) *Request {
	return &Request{view: v, variables: slices.Clone(variables)}
}

// Gather returns the request for one row for each element of a list that is distributed over a
// view. A variable that is no list gives one row.
func Gather(v *tasks.View, variable string) *Request {
	return &Request{view: v, variables: []string{variable}, perElement: true}
}

// Save writes the file. It replaces an old file only when the new one is complete. The notes are
// for people, and name the values that the format stores in another form.
//
// The error is tasks.ErrNotFound if a namespace does not exist, if none has a variable, or if one
// lacks the variable of Gather or of an array. It is tasks.ErrInvalid if the values fit no column
// or array, or if the file would lack a part of them. Other errors include tasks.ErrLimit, and
// tasks.ErrConflict if the farm cannot keep one moment.
func (r *Request) Save(ctx context.Context, path string) (notes []string, err error) {
	content, err := r.formatOf(path)
	if err != nil {
		return nil, err
	}
	out, err := tablefile.CreateOutput(path, content)
	if err != nil {
		return nil, err
	}
	defer out.Discard()
	isSeekable := out.Replaces() // the output is a new file, which takes the place of the path
	if notes, err = r.write(ctx, out, content, isSeekable); err != nil {
		return nil, err
	}
	return notes, out.Commit()
}

// Open is like Save, but returns a temporary file with the content that a name promises. The file
// vanishes when the caller closes it. So a server knows all errors and the size before it begins
// its answer.
func (r *Request) Open(ctx context.Context, name string) (file *os.File, notes []string, err error) {
	content, err := r.formatOf(name)
	if err != nil {
		return nil, nil, err
	}
	if file, err = temporaryFile(); err != nil {
		return nil, nil, err
	}
	out, err := tablefile.NewOutput(&atomicfile.File{File: file}, content)
	if err != nil {
		return nil, nil, err
	}
	const isSeekable = true
	if notes, err = r.write(ctx, out, content, isSeekable); err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		out.Discard()
		return nil, nil, err
	}
	return file, notes, nil
}

// Check returns the error that Save would return for the name of the file and those of the
// variables. It asks no farm.
func (r *Request) Check(name string) error {
	_, err := r.formatOf(name)
	return err
}

// formatOf returns the format and the compression that the name of a file selects. It also checks
// the names of the variables.
func (r *Request) formatOf(name string) (records.Output, error) {
	content, err := records.VariableOutputOf(name)
	switch sorted := slices.Sorted(slices.Values(r.variables)); {
	case err != nil: // err is reported below
	case len(sorted) == 0 || sorted[0] == "":
		err = errors.New("the name of a variable is missing")
	case len(slices.Compact(sorted)) < len(r.variables):
		err = fmt.Errorf("a variable occurs twice in %s", strings.Join(r.variables, ", "))
	case content.Format == records.NPY && len(r.variables) > 1:
		err = errors.New("a .npy file holds one variable; write a file for each, or a table such as .parquet")
	}
	if err != nil {
		return content, fmt.Errorf("%w: %w", tasks.ErrInvalid, err)
	}
	return content, nil
}

// write writes the whole content. isSeekable means that the output is an empty file of its own, and
// no pipe.
func (r *Request) write(ctx context.Context, out *tablefile.Output, content records.Output, isSeekable bool) (notes []string, err error) {
	if content.Format == records.NPY {
		err = r.writeArray(ctx, out, isSeekable && content.Compression == "")
	} else {
		notes, err = r.writeRows(ctx, out, content)
	}
	if err != nil {
		return nil, withSentinel(err)
	}
	return notes, out.Finish()
}

// scan calls add for each namespace, whose values either exist or have tasks.ErrNotFound. If the
// farm can no longer provide the values of one moment, the scan starts over. The callback begin
// runs before each such pass. mayLack means that a namespace need not have each variable.
func (r *Request) scan(ctx context.Context, mayLack bool, begin func() error, add func(*tasks.Row) error) error {
	return r.view.Scan(ctx, tasks.ScanOptions{Variables: r.variables, Pages: r.Pages, Repeatable: true}, func(s *tasks.Scan) error {
		if err := begin(); err != nil {
			return err
		}
		isFound := make([]bool, len(r.variables)) // for each variable: some namespace has it
		var size int64
		for row, err := range s.Rows(ctx) {
			if err != nil {
				return err
			}
			for i, value := range row.Values {
				isMissing := errors.Is(value.Err, tasks.ErrNotFound)
				if isMissing && !row.Exists {
					return fmt.Errorf("%w: there is no namespace %s", tasks.ErrNotFound, row.Namespace)
				}
				if value.Err != nil && !(isMissing && mayLack) {
					return value.Err
				}
				isFound[i] = isFound[i] || !isMissing
				size += int64(len(value.Unit)) // Unit is the encoded value
			}
			if err := r.checkSize(size); err != nil {
				return err
			}
			if err := add(row); err != nil {
				return err
			}
		}
		if i := slices.Index(isFound, false); i >= 0 {
			return fmt.Errorf("%w: none of the namespaces has a variable %s", tasks.ErrNotFound, r.variables[i])
		}
		return nil
	})
}

func (r *Request) checkSize(size int64) error {
	if r.MaxBytes > 0 && size > r.MaxBytes {
		return fmt.Errorf(`%w: the data has more than %d bytes; select fewer namespaces, or use "farm get --out" or "farm gather --out"`, tasks.ErrLimit, r.MaxBytes)
	}
	return nil
}

// errorInVariable adds the place of a value to an error, which can be nil.
func errorInVariable(err error, variable, namespace string) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s in %s: %w", variable, namespace, err)
}

// withSentinel adds tasks.ErrLimit or tasks.ErrInvalid to the errors of values and formats.
func withSentinel(err error) error {
	_, isLarge := errors.AsType[*codec.LimitError](err)
	_, isMismatch := errors.AsType[*codec.MismatchError](err)
	_, isCycle := errors.AsType[*codec.CycleError](err)
	switch {
	case errors.Is(err, tasks.ErrLimit): // it already has its sentinel
		return err
	case isLarge, headroom.IsRefusal(err), errors.Is(err, records.ErrLimit), errors.Is(err, npy.ErrLimit):
		return fmt.Errorf("%w: %w", tasks.ErrLimit, err)
	case isMismatch, isCycle, errors.Is(err, npy.ErrInvalid):
		return fmt.Errorf("%w: %w", tasks.ErrInvalid, err)
	}
	return err
}

// temporaryFile returns a file that vanishes when it is closed.
func temporaryFile() (*os.File, error) {
	file, err := os.CreateTemp("", "farm-export-")
	if err == nil {
		os.Remove(file.Name()) // it stays usable through the open file
	}
	return file, err
}
