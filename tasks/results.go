package tasks

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"iter"

	"farm/tasks/internal/job"
	"farm/tasks/internal/job/deliver"
	"farm/tasks/internal/job/read"
	"farm/tasks/internal/job/send"
)

// ResultOptions configure MapRun.ResultsWith and Client.JobResultsWith.
type ResultOptions struct {
	// OutDir, if not empty, is the folder into which the files that each input has created are
	// written, before its result is yielded. The files of joined tasks follow at the end. It
	// implies Map.KeepFiles, unless the map has DiscardFiles. Each file appears as a whole. If the
	// loop ends at a failed input, the files of later inputs are not written.
	//
	// A file replaces an existing one only if its task has received that one, or if farm has
	// written it and nobody has changed it since. Any other file with different content is a
	// conflict, unless the context comes from WithOverwrite.
	//
	// The first input that creates a name keeps it, and an equal file of a later one is the same
	// file. A different one goes into ConflictFolder/input-POSITION, or ConflictFolder/task-ID for
	// a joined task. Its result then has Conflicts, and the last element is ErrFileConflict. The
	// files of Map.KeepFailedFiles go into FailedFolder.
	OutDir string
	// Joined also yields the tasks that other tasks have submitted into the job, after the inputs
	// and after the end of the job. They have no Input and no Value. If they all succeed and keep
	// no files, they can be left out.
	Joined bool
	// Stderr gives the first input of each task its standard error, as far as farm keeps it.
	Stderr bool
	// EachFile, instead of OutDir, gets each file that OutDir would have, for example to write an
	// archive.
	EachFile FileReceiver
}

// FileReceiver takes the created files of a job.
type FileReceiver interface {
	// ReceiveFile is called for each file and each empty folder. An error ends the results.
	ReceiveFile(f CreatedFile, content io.Reader) error
}

// JobResultsWith is like JobHandle.Results, but yields each input together with its result or its
// failure. An error concerns the whole job, and is the last element.
func (c *Client) JobResultsWith(ctx context.Context, id string, o ResultOptions) iter.Seq2[InputResult, error] {
	return func(yield func(InputResult, error) bool) {
		if err := job.Results(ctx, c.farm, id, true /* keepInputs */, c.outputTo(o, yield)); err != nil {
			yield(InputResult{}, fmt.Errorf("results of job %s: %w", id, publicError(err)))
		} else if read, err := c.farm.Job(ctx, id); err == nil { // the results are complete even without the job
			send.NoteOutputs(ctx, c.farm, read)
		}
	}
}

// Err returns the *InputError of an input that has ended without a Value, and nil for any other
// one.
func (r InputResult) Err() error {
	if r.Error == nil {
		return nil
	}
	return &InputError{Task: r.Task, Position: r.Position, Input: r.Input, Err: r.Error}
}

// valuesTo returns the output for a consumer of bare values.
func valuesTo(yield func(json.RawMessage, error) bool) job.Output {
	return job.Output{Yield: func(result *read.Result, _ deliver.Files) bool {
		if result.Error == nil {
			return yield(result.Value, nil)
		}
		return yield(nil, newInputResult(result, deliver.Files{}).Err())
	}}
}

// outputTo returns the output for a consumer with options.
func (c *Client) outputTo(o ResultOptions, yield func(InputResult, error) bool) job.Output {
	out := job.Output{Read: read.Options{Stderr: o.Stderr}, Deliver: deliver.Options{OutDir: o.OutDir, EachFile: eachFileTo(o.EachFile)}}
	// Joined tasks can have created files, so they are read for those too.
	if wantsFiles := out.Deliver.WantsFiles(); wantsFiles || o.Joined {
		out.Read.ListJoined = c.joinedTasks
		out.Read.AllJoined = wantsFiles
	}
	out.Yield = func(result *read.Result, files deliver.Files) bool {
		onlyForFiles := result.Joined && !o.Joined
		return onlyForFiles || yield(newInputResult(result, files), nil)
	}
	return out
}

func newInputResult(result *read.Result, files deliver.Files) InputResult {
	out := InputResult{Position: result.Position, Task: result.Task, State: State(result.State), Input: result.Input, Value: result.Value, Error: newTaskError(result.Task, result.Error),
		Stderr: result.Stderr, StderrCut: result.StderrCut, StderrEnd: result.StderrEnd, StderrInputs: result.StderrInputs,
		CreatedBytes: int64(result.Created.GetSize()), Discarded: result.Discarded, Notice: result.Notice, FailedFiles: files.FailedFolder, Joined: result.Joined, exact: result.Exact,
		bundles: result.Bundles()}
	for _, conflict := range files.Conflicts {
		out.Conflicts = append(out.Conflicts, FileConflict(conflict))
	}
	return out
}
