package job

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/chunk/bundle"
	"farm/internal/command/shell"
	"farm/tasks"
)

// refuseLostAppends adds a check to a job whose command line appends to a file with >>. If the
// user's file is not sent to the private folder of a run, each run begins an empty file. --out-dir
// could then replace the user's file, and the rows that it has from earlier jobs, with that new
// file.
func (o *runOptions) refuseLostAppends(ctx context.Context) {
	hasAppend := strings.Contains(strings.Join(o.Command, " "), ">>")
	discards := o.DiscardFiles && o.outDir == ""
	if !hasAppend || o.Here || discards || bundle.Overwrites(ctx) {
		return
	}
	shared, _ := work.SharedFiles(o.sharedFiles) // the job reports a wrong --file
	unsentFile := ""
	// Extend two hooks: checkInput finds the file, and connectedCheck refuses the job if it is new.
	nextCheckInput, nextCheck := o.checkInput, o.connectedCheck
	o.checkInput = func(position int64, input json.RawMessage) error {
		if unsentFile == "" {
			unsentFile = o.unsentAppendTarget(position, input, shared)
		}
		return nextCheckInput(position, input)
	}
	o.connectedCheck = func(ctx context.Context, conn *connect.Connection) error {
		if unsentFile != "" && !o.continuesJob(ctx, conn) {
			return usage.Errorf("run: the command appends to %q, but that file does not travel, so each run would begin an empty one. "+
				"To append to your file, use --here without --out-dir; to collect the rows, leave out >> and append farm's own output; for a new file, write >", unsentFile)
		}
		if nextCheck == nil {
			return nil
		}
		return nextCheck(ctx, conn)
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
		if hasContent && filepath.IsLocal(name) && !o.isSent(name, input, shared) {
			return path
		}
	}
	return ""
}

// isSent reports whether the run of an input may receive the file with the given name. shared has
// the files of --file.
func (o *runOptions) isSent(name string, input json.RawMessage, shared map[string]string) bool {
	sent, _ := o.filesOfInput(input) // the job reports the error
	for nameInRun, localPath := range shared {
		// The run can also get the file under the path from which it comes.
		sent = append(sent, nameInRun, localPath)
	}
	return overlapsAny(name, sent)
}

// continuesJob reports whether the job of --id exists.
func (o *jobOptions) continuesJob(ctx context.Context, conn *connect.Connection) bool {
	if o.ID == "" {
		return false
	}
	_, err := conn.JobHandle(o.ID).Get(ctx)
	return !errors.Is(err, tasks.ErrNotFound)
}
