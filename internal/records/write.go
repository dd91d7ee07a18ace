package records

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/klauspost/compress/zstd"
)

// TableWriter writes JSON values as rows of a CSV or TSV file. The columns are the keys of
// all objects in the order of their first appearance. They are known only at the end, so
// the rows are in a temporary file until Close.
type TableWriter struct {
	to        io.Writer
	separator string
	rows      *os.File
	buffered  *bufio.Writer
	columns   []string
	index     map[string]int // position in columns, by name
	hasRows   bool
}

// valueColumn is the name of the column for values that are not objects.
const valueColumn = "value"

// NewTableWriter returns a writer of a table in the format CSV or TSV.
func NewTableWriter(to io.Writer, f Format) (*TableWriter, error) {
	rows, err := os.CreateTemp("", "farm-rows-")
	if err != nil {
		return nil, err
	}
	os.Remove(rows.Name()) // it stays readable through the open file
	w := &TableWriter{to: to, separator: ",", rows: rows, buffered: bufio.NewWriter(rows), index: map[string]int{}}
	if f == TSV {
		w.separator = "\t"
	}
	return w, nil
}

// Write adds one row: a JSON value and a line end.
func (w *TableWriter) Write(value []byte) (int, error) {
	err := cells(value, func(column string, _ json.RawMessage) error {
		if _, known := w.index[column]; !known {
			w.index[column] = len(w.columns)
			w.columns = append(w.columns, column)
		}
		if len(w.columns) > MaxColumns {
			return fmt.Errorf("%w: the table has more than %d columns", ErrLimit, MaxColumns)
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	w.hasRows = true
	return w.buffered.Write(append(trimBlank(value), '\n'))
}

// Close writes the table. It must be called even after an error.
func (w *TableWriter) Close() error {
	err := w.buffered.Flush()
	if err == nil {
		_, err = w.rows.Seek(0, io.SeekStart)
	}
	if len(w.columns) == 0 { // all values are null or empty
		w.columns = []string{valueColumn}
	}
	if err == nil && w.hasRows {
		err = w.write()
	}
	return errors.Join(err, w.rows.Close())
}

func (w *TableWriter) write() error {
	out := bufio.NewWriter(w.to)
	w.row(out, w.columns)
	lines := bufio.NewReader(w.rows)
	row := make([]string, len(w.columns))
	for {
		line, err := lines.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			return out.Flush()
		}
		if err != nil {
			return err
		}
		clear(row)
		err = cells(line, func(column string, value json.RawMessage) error {
			row[w.index[column]] = cellText(value)
			return nil
		})
		if err != nil {
			return err
		}
		w.row(out, row)
	}
}

// row writes a row. The writer keeps errors until Flush.
func (w *TableWriter) row(out *bufio.Writer, texts []string) {
	for i, s := range texts {
		if i > 0 {
			_, _ = out.WriteString(w.separator)
		}
		if strings.ContainsAny(s, w.separator+"\"\r\n") || strings.TrimSpace(s) != s || s == "" && len(texts) == 1 {
			s = `"` + strings.ReplaceAll(s, `"`, `""`) + `"`
		}
		_, _ = out.WriteString(s)
	}
	_ = out.WriteByte('\n')
}

// cells calls f with the columns of a row.
func cells(value []byte, f func(column string, value json.RawMessage) error) error {
	value = trimBlank(value)
	switch {
	case len(value) == 0 || bytes.Equal(value, []byte("null")): // a row without values
		return nil
	case value[0] == '[':
		var list []json.RawMessage
		if err := json.Unmarshal(value, &list); err != nil {
			return err
		}
		for i, v := range list {
			if err := f(fmt.Sprintf("column%d", i+1), v); err != nil {
				return err
			}
		}
		return nil
	case value[0] != '{':
		return f(valueColumn, value)
	}
	d := json.NewDecoder(bytes.NewReader(value))
	if _, err := d.Token(); err != nil {
		return err
	}
	for d.More() {
		key, err := d.Token()
		if err != nil {
			return err
		}
		var v json.RawMessage
		if err := d.Decode(&v); err != nil {
			return err
		}
		if err := f(key.(string), v); err != nil {
			return err
		}
	}
	return nil
}

// cellText returns a value as text for a cell. Strings have no quotation marks, null
// becomes empty, and lists and objects remain JSON.
func cellText(value json.RawMessage) string {
	var s string
	switch {
	case len(value) == 0 || bytes.Equal(value, []byte("null")):
		return ""
	case value[0] == '"' && json.Unmarshal(value, &s) == nil:
		return s
	}
	return string(value)
}

// NewCompressor returns a writer for the compression that the extension of path names, gzip or
// zstd. It returns nil for other extensions.
func NewCompressor(to io.Writer, path string) (io.WriteCloser, error) {
	switch strings.ToLower(filepath.Ext(path)) {
	case ".gz", ".gzip":
		return gzip.NewWriter(to), nil
	case ".zst":
		return zstd.NewWriter(to, zstd.WithEncoderConcurrency(1))
	}
	return nil, nil
}
