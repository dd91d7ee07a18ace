// Package deliver is the last stage of a job: it writes the created files, and hands the results to
// their consumer.
package deliver

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"farm/internal/api"
	"farm/internal/chunk/bundle"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/read"
	"farm/tasks/internal/job/record"
)

// Delivery hands the results of a job to their consumer, together with the files that they have
// created.
//
// Invariants:
//
//   - Results keep their order, and the consumer gets them on its own goroutine.
//   - The files of a result are complete and durable before the consumer gets that result.
//   - A consumer that stops at a failed input has got no files of later inputs.
type Delivery struct {
	farm record.Farm
	dest destination // nil if nobody wants the files, and after Close
}

// Options say where the created files go. Without either field they stay in the farm.
type Options struct {
	OutDir   string
	EachFile func(bundle.Entry, io.Reader) error
}

// WantsFiles reports whether the files go somewhere.
func (o Options) WantsFiles() bool { return o.OutDir != "" || o.EachFile != nil }

// Source returns results, and nil at their end. It is usually a read.Reader.
type Source interface {
	Next(context.Context) (*read.Result, error)
}

// Yield is the consumer. The result is valid during the call. Yield returns false if it wants no
// more.
type Yield func(*read.Result, Files) bool

// Files describes the files of a result that have not got their usual place.
type Files struct {
	Conflicts    []Conflict
	FailedFolder string // has the files of a failed input
}

// Conflict describes a created file whose name another file has taken. tasks.FileConflict describes
// the fields.
type Conflict struct {
	Name, Path, Holder string
	Existing           bool
}

// ErrFileConflict means that a delivery has had conflicts. Package tasks exports it.
var ErrFileConflict = fmt.Errorf("%w: different files have the same name", conn.ErrConflict)

// Open prepares a delivery. keepsFiles tells whether the tasks keep their created files. Open fails
// if they keep none, but the options ask for files. The caller must close the delivery.
func Open(ctx context.Context, farm record.Farm, options Options, keepsFiles bool) (*Delivery, error) {
	switch {
	case !options.WantsFiles():
		return &Delivery{farm: farm}, nil
	case !keepsFiles:
		return nil, fmt.Errorf("%w: there are no files for %s, because the work does not keep them: start it with --out-dir or KeepFiles", conn.ErrInvalid, cmp.Or(options.OutDir, "the results"))
	case options.OutDir == "":
		return &Delivery{farm: farm, dest: bundle.NewStream(options.EachFile)}, nil
	case options.EachFile != nil:
		return nil, fmt.Errorf("%w: use either OutDir or EachFile", conn.ErrInvalid)
	}
	dir, err := openOutDir(ctx, farm, options.OutDir)
	if err != nil {
		return nil, err
	}
	return &Delivery{farm: farm, dest: dir}, nil
}

// Run passes all results of a source to yield. more is false if yield has returned false. The
// source is no longer in use when Run returns, and the destination of the files is closed.
func (d *Delivery) Run(ctx context.Context, source Source, yield Yield) (more bool, err error) {
	if d.dest != nil {
		more, err = d.runWithFiles(ctx, source, yield)
		if !more { // the consumer has stopped, so a later error does not concern it
			return false, nil
		}
		return true, err
	}
	for {
		result, err := source.Next(ctx)
		if result == nil {
			return true, err
		}
		if !yield(result, Files{}) {
			return false, nil
		}
	}
}

// Close closes the destination of the files. Further calls do nothing.
func (d *Delivery) Close() error {
	dest := d.dest
	if dest == nil {
		return nil
	}
	d.dest = nil
	return dest.Close()
}

// FilesOfTask writes the files of one finished task into a folder. keepsFiles is as for Open.
func FilesOfTask(ctx context.Context, farm record.Farm, t *api.Task, dir string, keepsFiles bool) error {
	d, err := Open(ctx, farm, Options{OutDir: dir}, keepsFiles)
	if err != nil {
		return err
	}
	source := &singleResult{result: new(read.OfTask(t))}
	_, err = d.runWithFiles(ctx, source, func(*read.Result, Files) bool { return true }) // also closes d
	return err
}

// singleResult is the source of one result.
type singleResult struct{ result *read.Result }

func (s *singleResult) Next(context.Context) (result *read.Result, err error) {
	result, s.result = s.result, nil
	return result, nil
}
