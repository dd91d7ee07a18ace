package job

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/chunk/bundle"
	"farm/internal/command/shell"
	"farm/tasks"
)

// refuseLostAppends adds a check to a job whose command line appends to a file with >>. If the
// user's file does not travel, each run begins an empty one. --out-dir could then replace the
// user's file, with the rows of earlier jobs, by that new file.
func (o *runOptions) refuseLostAppends(ctx context.Context) {
	hasAppend := strings.Contains(strings.Join(o.Command, " "), ">>")
	discards := o.DiscardFiles && o.outDir == ""
	if !hasAppend || o.Here || discards || bundle.Overwrites(ctx) {
		return
	}
	shared, _ := work.SharedFiles(o.shared) // the job reports a wrong --file
	lacking := ""
	// Extend both hooks. The first finds the file, and the second refuses the job, unless the farm
	// has it already.
	checkInput, check := o.checkInput, o.check
	o.checkInput = func(position int64, input json.RawMessage) error {
		if lacking == "" {
			lacking = o.unsentAppendTarget(position, input, shared)
		}
		return checkInput(position, input)
	}
	o.check = func(ctx context.Context, conn *connect.Connection) error {
		if lacking != "" && !o.continuesJob(ctx, conn) {
			return usage.Errorf("run: the command appends to %q, but that file does not travel, so each run would begin an empty one. "+
				"To append to your file, use --here without --out-dir; to collect the rows, leave out >> and append farm's own output; for a new file, write >", lacking)
		}
		if check == nil {
			return nil
		}
		return check(ctx, conn)
	}
}

// unsentAppendTarget returns the path of an existing file to which the run of an input would append
// without having it, or "".
func (o *runOptions) unsentAppendTarget(position int64, input json.RawMessage, shared map[string]string) string {
	line, _ := o.template.Preview(input, position+1) // checkLine reports the error
	for _, name := range shell.Appends(line) {
		path := filepath.Join(o.outDir, name)
		info, err := os.Stat(path)
		hasContent := err == nil && info.Mode().IsRegular() && info.Size() > 0
		if hasContent && filepath.IsLocal(name) && !o.travels(name, input, shared) {
			return path
		}
	}
	return ""
}

// travels reports whether the run of an input can receive a file.
func (o *runOptions) travels(name string, input json.RawMessage, shared map[string]string) bool {
	sent, _ := o.filesOfInput(input) // the job reports the error
	for in, from := range shared {
		// The run can also get the file under the path from which it comes.
		sent = append(sent, in, from)
	}
	return slices.ContainsFunc(sent, func(path string) bool { return overlap(filepath.Clean(path), name) })
}

// continuesJob reports whether the job of --id exists.
func (o *jobOptions) continuesJob(ctx context.Context, conn *connect.Connection) bool {
	if o.ID == "" {
		return false
	}
	_, err := conn.JobHandle(o.ID).Get(ctx)
	return !errors.Is(err, tasks.ErrNotFound)
}
