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

// joinRunning gives a command with --here and without --id the ID of the running job that it
// repeats. It returns the inputs, some of which it may have read.
func (a *actions) joinRunning(ctx context.Context, conn *connect.Connection, o *jobOptions, inputs iter.Seq2[json.RawMessage, error]) (iter.Seq2[json.RawMessage, error], error) {
	if !o.Here || o.ID != "" {
		return inputs, nil
	}
	peek := inputs
	if inputs != nil {
		ahead := lookahead.Of(inputs)
		peek, inputs = ahead.Peek, ahead.All
	}
	run := conn.Map(o.Map, peek)
	o.newID = run.ID
	// Check replaces run.ID if it finds an unfinished job with the same command and inputs.
	err := run.Check(ctx)
	if run.ID != o.newID {
		o.ID = run.ID
		a.io.Message("job %s with the same command and inputs is unfinished, so this command continues it", o.ID)
	}
	return inputs, err
}

// warnOfOverwriting warns if a job with --here continues, and can overwrite the files of a later
// job.
func (a *actions) warnOfOverwriting(ctx context.Context, conn *connect.Connection, o *jobOptions) {
	if !o.Here || o.ID == "" {
		return
	}
	if j, err := conn.JobHandle(o.ID).Get(ctx); err == nil {
		a.farm.WarnOfLater(ctx, conn.Client, j)
	}
}

// withOwnFiles returns a context that tells a job of the files of --in and --out. out can be nil.
func (o *jobOptions) withOwnFiles(ctx context.Context, out *tablefile.Output) context.Context {
	files := named.ClientFiles{Inputs: o.inputs.Paths}
	if out != nil {
		files.Results = []string{o.out, out.Name()}
	}
	return named.WithClientFiles(ctx, files)
}

// checkVariables warns of the environment variables that the command of a job will lack. It returns
// the inputs unchanged, and makes the same check for each input when that input is read.
func (a *actions) checkVariables(conn *connect.Connection, o *jobOptions, inputs iter.Seq2[json.RawMessage, error]) iter.Seq2[json.RawMessage, error] {
	if len(o.Command) == 0 {
		return inputs
	}
	s := work.Surroundings{Env: o.Env, Here: o.Here, Shell: o.Shell, Bash: o.Bash, OwnWorkers: o.hasOwnWorkers(conn), Slurm: o.slurm.Used, Reuse: o.Reuse,
		OwnAllocation: o.ownAllocation, IsAwaited: !o.detach}
	check := work.WarnOfVariables(a.io, o.Command, s)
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

// tellOfPlace explains problems that come from the folder in which the runs took place. With
// --here, some workers may not see the user's folder. Without it, a run may have missed a file that
// was not sent to its private folder.
func (a *actions) tellOfPlace(ctx context.Context, conn *connect.Connection, o *jobOptions, job string, results *resultFile) {
	if o.Here {
		// Unseen names the workers that cannot see the folder, and says why.
		if j, err := conn.JobHandle(job).Get(ctx); err == nil && j.Unseen != "" && !o.detach {
			a.io.Message("some workers have not taken part: %s", present.Visible(j.Unseen))
		}
		return
	}
	path := ""
	if o.findUnsent != nil && results.firstFailure != nil {
		path = o.findUnsent(*results.firstFailure)
	}
	switch {
	case path != "" && len(o.From) > 0 && isInput(path, results.firstFailure.Input):
		a.io.Message("a stage gets the products of an input, but not the file %q itself: read the earlier output from standard input, "+
			"or send that file too with --attach {}", path)
	case path != "":
		a.io.Message("%q exists here, but not in the private folder of the run: --here runs the command in your folder, and %s sends a copy",
			path, present.Visible(argv.Quote([]string{"--file", fileValue(path)})))
	case results.missedFile:
		work.TellOfPrivateFolder(a.io, o.kind())
	}
}

// isInput reports whether an input is a JSON string that names the given clean path.
func isInput(path string, input json.RawMessage) bool {
	var text string
	return json.Unmarshal(input, &text) == nil && filepath.Clean(text) == path
}

// fileValue returns the value of --file with which a run finds a file under its relative path.
func fileValue(path string) string {
	if filepath.Base(path) == path {
		return path
	}
	return path + "=" + path
}

// maxSuspects is the greatest number of words that unsentPath looks up.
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
	suspects := slices.Concat(line[1:], splitWords(strings.Join(line[1:], " ")))
	for complaint := range strings.Lines(failed.Error.Message) {
		if warning.MissesFile(complaint) {
			suspects = append(suspects, splitWords(complaint)...)
		}
	}
	sent := slices.Collect(maps.Keys(o.Shared))
	if o.InputFiles != nil {
		own, _ := o.InputFiles(input) // this call has succeeded when the job started
		sent = append(sent, own...)
	}
	for _, word := range append(suspects[:min(len(suspects), maxSuspects)], impliedFiles(failed.Error.Message)...) {
		if path := o.localPath(word); path != "" && !slices.ContainsFunc(sent, func(s string) bool { return overlap(filepath.Clean(s), path) }) {
			return path
		}
	}
	return ""
}

// impliedEndings are the extensions that programs add to a name by themselves, for a module or an
// index.
var impliedEndings = []string{".py", ".bai", ".crai", ".csi", ".fai", ".tbi"}

// impliedFiles returns the existing files that the last words of an error message name without
// their extension, such as util.py for "No module named 'util'".
func impliedFiles(complaint string) (paths []string) {
	words := splitWords(complaint)
	for _, word := range words[max(len(words)-maxSuspects, 0):] {
		for _, ending := range impliedEndings {
			if _, err := os.Stat(word + ending); err == nil {
				paths = append(paths, word+ending)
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
		if !info.IsDir() && info.Mode()&0o111 != 0 && strings.Contains(word, "/") {
			return ""
		}
		return path
	}
	if folder := filepath.Dir(path); folder != "." && !o.KeepFiles && work.IsFolder(folder) {
		return folder
	}
	return ""
}

// overlap reports whether two clean paths are the same, or one lies in the other.
func overlap(a, b string) bool {
	return a == "." || strings.HasPrefix(a+"/", b+"/") || strings.HasPrefix(b+"/", a+"/")
}
