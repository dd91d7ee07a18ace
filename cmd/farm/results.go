package main

import (
	"bufio"
	"errors"
	"io"

	"github.com/urfave/cli/v2"

	"farm/internal/atomicfile"
	"farm/internal/records"
)

// resultFile receives the results of a map, one JSON value per Write.
type resultFile struct {
	io.Writer
	file       *atomicfile.File // nil if the results go to standard output or nowhere
	buffered   *bufio.Writer
	compressor io.WriteCloser       // nil if the file is not compressed
	table      *records.TableWriter // nil if the results are JSON Lines
}

func outFlag(to *string) cli.Flag {
	return &cli.StringFlag{Name: "out", Usage: "write results to `FILE`, as a table if it ends in .csv or .tsv (default: standard output)", Destination: to}
}

// openResults opens the file for the results of a map. An empty path is standard output.
func (a *app) openResults(path string) (*resultFile, error) {
	if path == "" || path == "-" {
		return &resultFile{Writer: a.io.jsonOut()}, nil
	}
	f, err := atomicfile.Create(path, 0o666)
	if err != nil {
		return nil, usageErrorf("%v", err)
	}
	b := bufio.NewWriter(f)
	r := &resultFile{Writer: b, file: f, buffered: b}
	if r.compressor, err = records.NewCompressor(b, path); err != nil {
		f.Discard()
		return nil, err
	}
	if r.compressor != nil {
		r.Writer = r.compressor
	}
	format := records.FormatOf(path)
	if a.template == nil && (format == records.CSV || format == records.TSV) {
		if r.table, err = records.NewTableWriter(r.Writer, format); err != nil {
			f.Discard()
			return nil, err
		}
		r.Writer = r.table
	}
	return r, nil
}

// commit completes the file. It then replaces the old file.
func (r *resultFile) commit() error {
	if r.file == nil {
		return nil
	}
	var err error
	if r.table != nil {
		err, r.table = r.table.Close(), nil
	}
	if r.compressor != nil {
		err = errors.Join(err, r.compressor.Close())
	}
	if err = errors.Join(err, r.buffered.Flush()); err != nil {
		r.file.Discard()
		return err
	}
	return r.file.Commit()
}

// discard leaves the old file unchanged. After commit it does nothing.
func (r *resultFile) discard() {
	if r.table != nil {
		_ = r.table.Close() // the written data is discarded in any case
		r.table = nil
	}
	if r.file != nil {
		r.file.Discard()
	}
}
