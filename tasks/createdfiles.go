package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"farm/internal/chunk/bundle"
	"farm/tasks/internal/job/deliver"
)

// ErrFileConflict is the last error of results in which a created file has the name of a different
// file, of another input or of the user. All files have been delivered by then, see
// ResultOptions.OutDir. It also matches ErrConflict.
var ErrFileConflict = deliver.ErrFileConflict

// The folders of ResultOptions.OutDir that farm fills itself.
const (
	ConflictFolder = bundle.ConflictFolder
	FailedFolder   = bundle.FailedFolder
)

// FileConflict describes a created file or empty folder whose name belongs to something else.
type FileConflict struct {
	Name     string // with which it was created
	Path     string // that it has instead
	Holder   string // describes the input or task that has the name; empty if farm has it
	Existing bool   // the folder already has a file that farm does not replace, and Holder is empty
}

// WithOverwrite returns a context with which ResultOptions.OutDir, Client.SaveFiles and
// LoopFiles.Save replace any existing file, instead of reporting a conflict.
func WithOverwrite(ctx context.Context) context.Context { return bundle.WithOverwrite(ctx) }

// CreatedFile describes a file or an empty folder for ResultOptions.EachFile.
type CreatedFile struct {
	Path string // relative, with slashes
	Size int64
	Mode fs.FileMode
}

// eachFileTo returns a function that passes each created file to a receiver, or nil without a
// receiver.
func eachFileTo(to FileReceiver) func(bundle.Entry, io.Reader) error {
	if to == nil {
		return nil
	}
	modes := [...]fs.FileMode{bundle.File: 0o644, bundle.Executable: 0o755, bundle.Folder: fs.ModeDir | 0o755}
	return func(e bundle.Entry, content io.Reader) error {
		return to.ReceiveFile(CreatedFile{e.Name, e.Size, cmp.Or(e.Mode, modes[e.Kind])}, content)
	}
}

// SaveFiles waits until a program or command has ended, and writes the files that it has created
// into a folder. Each file appears as a whole, by the rules of ResultOptions.OutDir. If the task
// failed or was cancelled, the error is a *TaskError, and the files of Task.KeepFailedFiles are
// below FailedFolder. For the task of a step, SaveFiles also writes the files that the step's
// messages have created in the same namespace so far.
func (c *Client) SaveFiles(ctx context.Context, id, dir string) error {
	task, err := c.farm.WaitTask(ctx, id)
	if err != nil {
		return err
	}
	info := newInfo(task)
	if info.FilesGone {
		return info.goneError("its files")
	}
	failure := info.Err()
	hasFiles := task.GetFiles() != nil || len(task.GetPassed()) > 0
	if failure != nil && !hasFiles {
		return failure
	}
	// A task without files has either created none or not kept them. If the task has expired, the
	// receipt in its namespace shows that it created none.
	isFromReceipt := !info.RanAt.IsZero()
	keepsFiles := hasFiles || isFromReceipt
	if !keepsFiles {
		in, err := c.TaskInput(ctx, id)
		if err != nil {
			return err
		}
		keepsFiles = in.KeepFiles
	}
	if dir == "" {
		return fmt.Errorf("files of task %s: %w: the name of the folder is empty", id, ErrInvalid)
	}
	err = deliver.FilesOfTask(ctx, c.farm, task, dir, keepsFiles)
	if err != nil {
		err = fmt.Errorf("files of task %s: %w", id, err)
	}
	if failure != nil || !canSaveMoreAfter(err) {
		return cmp.Or(err, failure)
	}
	return cmp.Or(c.saveFilesOfMessages(ctx, task, dir), err)
}

// canSaveMoreAfter reports whether further files can follow those for which SaveFiles has returned
// err.
func canSaveMoreAfter(err error) bool { return err == nil || errors.Is(err, ErrFileConflict) }

// ListFiles returns the files of some results without their contents, in the order of the results.
//
// It serves farm's own tools, and other programs do not need it.
func (c *Client) ListFiles(ctx context.Context, results []InputResult) (files []CreatedFile, err error) {
	for i := range results {
		for _, passed := range results[i].bundles {
			entries, err := deliver.Entries(ctx, c.farm, passed)
			if err != nil {
				return nil, fmt.Errorf("files of task %s: %w", results[i].Task, err)
			}
			for _, e := range entries {
				files = append(files, CreatedFile{Path: e.Name, Size: e.Size})
			}
		}
	}
	return files, nil
}

// HasFiles reports whether the farm keeps files for the input, created or passed ones.
//
// It serves farm's own tools, and other programs do not need it.
func (r *InputResult) HasFiles() bool { return len(r.bundles) > 0 }
