package job

import (
	"context"
	"encoding/json"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/internal/base/lookahead"
	"farm/internal/base/text/present"
	"farm/internal/command/argv"
	"farm/internal/command/named"
	"farm/internal/tables/tablefile"
	"farm/internal/work/warning"
	"farm/tasks"
)

// This file deals with the place in which a command runs. With --here, the runs share the user's
// folder, so two jobs can overwrite each other's files. Without --here, each run has a private
// folder, and can fail for lack of a file that the user has not sent. unsentPath guesses that file.

// adoptUnfinishedJob lets a command with --here and without --id continue an unfinished job with
// the same command line and inputs, by setting opts.ID. Both jobs would otherwise write the same
// files. The comparison consumes some inputs, so the caller must use the returned sequence.
func (a *actions) adoptUnfinishedJob(ctx context.Context, conn *connect.Connection, opts *jobOptions, inputs iter.Seq2[json.RawMessage, error]) (iter.Seq2[json.RawMessage, error], error) {
	if !opts.Here || opts.ID != "" {
		return inputs, nil
	}
	peek := inputs
	if inputs != nil {
		ahead := lookahead.Of(inputs)
		peek, inputs = ahead.Peek, ahead.All
	}
	run := conn.Map(opts.Map, peek)
	opts.newID = run.ID
	// Check replaces run.ID if it finds an unfinished job with the same command and inputs.
	err := run.Check(ctx)
	if run.ID != opts.newID {
		opts.ID = run.ID
		a.io.Message("job %s with the same command and inputs is unfinished, so this command continues it", opts.ID)
	}
	return inputs, err
}

// warnOfOverwriting warns if a job with --here continues, and can overwrite the files of a later
// job.
func (a *actions) warnOfOverwriting(ctx context.Context, conn *connect.Connection, opts *jobOptions) {
	if !opts.Here || opts.ID == "" {
		return
	}
	if j, err := conn.JobHandle(opts.ID).Get(ctx); err == nil {
		a.farm.WarnOfLater(ctx, conn.Client, j)
	}
}

// withClientFiles returns a context that tells package tasks which files this command itself reads
// (--in) and writes (--out). out can be nil.
func (o *jobOptions) withClientFiles(ctx context.Context, out *tablefile.Output) context.Context {
	files := named.ClientFiles{Inputs: o.inputs.Paths}
	if out != nil {
		files.Results = []string{o.out, out.Name()}
	}
	return named.WithClientFiles(ctx, files)
}

// checkVariables warns of the environment variables that the command of a job will lack. It returns
// the inputs unchanged, and makes the same check for each input when that input is read.
func (a *actions) checkVariables(conn *connect.Connection, opts *jobOptions, inputs iter.Seq2[json.RawMessage, error]) iter.Seq2[json.RawMessage, error] {
	if len(opts.Command) == 0 {
		return inputs
	}
	surroundings := work.Surroundings{Env: opts.Env, Here: opts.Here, Shell: opts.Shell, Bash: opts.Bash, OwnWorkers: opts.hasOwnWorkers(conn), Slurm: opts.slurm.Used, Reuse: opts.Reuse,
		OwnAllocation: opts.ownAllocation, IsAwaited: !opts.detach}
	check := work.WarnOfVariables(a.io, opts.Command, surroundings)
	if inputs == nil {
		return nil
	}
	return func(yield func(json.RawMessage, error) bool) {
		for input, err := range inputs {
			check.Input(input)
			if !yield(input, err) {
				return
			}
		}
	}
}

// tellFolderProblems explains problems that come from the folder in which the runs took place. With
// --here, some workers may not see the user's folder. Without --here, a run may have missed a file
// that was not sent to its private folder.
func (a *actions) tellFolderProblems(ctx context.Context, conn *connect.Connection, opts *jobOptions, jobID string, results *resultFile) {
	if opts.Here {
		// Unseen names the workers that cannot see the folder, and says why.
		if j, err := conn.JobHandle(jobID).Get(ctx); err == nil && j.Unseen != "" && !opts.detach {
			a.io.Message("some workers have not taken part: %s", present.Visible(j.Unseen))
		}
		return
	}
	path := ""
	if opts.findUnsent != nil && results.firstFailure != nil {
		path = opts.findUnsent(*results.firstFailure)
	}
	switch {
	case path != "" && len(opts.From) > 0 && isInput(path, results.firstFailure.Input):
		a.io.Message("a stage gets the products of an input, but not the file %q itself: read the earlier output from standard input, "+
			"or send that file too with --attach {}", path)
	case path != "":
		a.io.Message("%q exists here, but not in the private folder of the run: --here runs the command in your folder, and %s sends a copy",
			path, present.Visible(argv.Quote([]string{"--file", fileFlagValue(path)})))
	case results.missedFile:
		work.TellOfPrivateFolder(a.io, opts.kind())
	}
}

// isInput reports whether an input is a JSON string that names the given clean path.
func isInput(path string, input json.RawMessage) bool {
	var text string
	return json.Unmarshal(input, &text) == nil && filepath.Clean(text) == path
}

// fileFlagValue returns the value of --file with which a run finds a file under its relative path.
// A path with a folder needs the form NAME=PATH.
func fileFlagValue(path string) string {
	if filepath.Base(path) == path {
		return path
	}
	return path + "=" + path
}

// maxSuspects limits the words that are looked up on the disk as possible paths.
const maxSuspects = 256

// unsentPath returns a relative path that a failed run may have lacked: its command line or its
// error message names the path, and the file exists here but was not sent to the worker. It returns
// "" if there is none.
func (o *runOptions) unsentPath(failed tasks.InputResult) string {
	input := failed.Input
	if len(input) == 0 {
		input = json.RawMessage("null")
	}
	line, err := o.template.Expand(input, int64(failed.Position)+1)
	if err != nil || failed.Error.Kind != "exit" {
		return ""
	}
	// Each argument can be a path, or a script that contains paths.
	suspects := slices.Concat(line[1:], splitWords(strings.Join(line[1:], " ")))
	for errorLine := range strings.Lines(failed.Error.Message) {
		if warning.MissesFile(errorLine) {
			suspects = append(suspects, splitWords(errorLine)...)
		}
	}
	sent := slices.Collect(maps.Keys(o.Shared))
	if o.InputFiles != nil {
		inputFiles, _ := o.InputFiles(input) // this call has succeeded when the job started
		sent = append(sent, inputFiles...)
	}
	suspects = append(suspects[:min(len(suspects), maxSuspects)], impliedFiles(failed.Error.Message)...)
	for _, word := range suspects {
		if path := o.localPath(word); path != "" && !overlapsAny(path, sent) {
			return path
		}
	}
	return ""
}

// impliedExtensions are the extensions that programs add to a name by themselves, for a Python
// module or for the index of a genomics file.
var impliedExtensions = []string{".py", ".bai", ".crai", ".csi", ".fai", ".tbi"}

// impliedFiles returns the existing files that the last words of an error message name without
// their extension, such as util.py for "No module named 'util'".
func impliedFiles(message string) (paths []string) {
	words := splitWords(message)
	for _, word := range words[max(len(words)-maxSuspects, 0):] {
		for _, extension := range impliedExtensions {
			if _, err := os.Stat(word + extension); err == nil {
				paths = append(paths, word+extension)
			}
		}
	}
	return paths
}

// splitWords splits a script or a message into the texts that can be paths.
func splitWords(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune("'\"`‘’:,;=|&<>()", r) })
}

// localPath returns a word as a clean path if the word names an existing file or folder below the
// current folder. For a missing file, it returns the existing folder in which the command would
// create that file, unless the job keeps its files. It returns "" for other words, and for
// programs, which farm sends without being asked.
func (o *runOptions) localPath(word string) string {
	path := filepath.Clean(word)
	if !filepath.IsLocal(path) || path == "." {
		return ""
	}
	if info, err := os.Stat(path); err == nil {
		isExecutable := !info.IsDir() && info.Mode()&0o111 != 0
		if isExecutable && strings.Contains(word, "/") { // a program such as ./simulate
			return ""
		}
		return path
	}
	if folder := filepath.Dir(path); folder != "." && !o.KeepFiles && work.IsFolder(folder) {
		return folder
	}
	return ""
}

// overlapsAny reports whether a clean path overlaps one of the sent files or folders.
func overlapsAny(path string, sent []string) bool {
	return slices.ContainsFunc(sent, func(s string) bool { return pathsOverlap(filepath.Clean(s), path) })
}

// pathsOverlap reports whether two clean paths are the same, or one lies in the other.
func pathsOverlap(a, b string) bool {
	return a == "." || strings.HasPrefix(a+"/", b+"/") || strings.HasPrefix(b+"/", a+"/")
}
