package shell

import (
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
)

const (
	// maxScriptBytes is the size up to which a file can be a script.
	maxScriptBytes = 128 << 10
	// maxKnownScripts is the number of files whose variables knownScripts has.
	maxKnownScripts = 16
	// maxScriptDepth is the number of scripts in a chain of calls that farm follows.
	maxScriptDepth = 3
)

// scriptFile describes a version of a file.
type scriptFile struct {
	info os.FileInfo
	use  *variableUse // nil if the file is no shell script
}

// knownScripts saves parsing, because all inputs of a job run the same scripts.
var knownScripts atomic.Pointer[[]scriptFile]

// shellLine matches the first line of a shell script.
var shellLine = regexp.MustCompile(`^#!\s*(\S*/env\s+|\S*/)(ba|da)?sh\b`)

// scriptRun is a command that runs a file, which can be a shell script of the user.
type scriptRun struct {
	name, folder string          // both from the folder of the command line
	isForShell   bool            // it is the argument of sh or bash
	set          map[string]bool // the variables that the command line has set for it
}

// noteScriptFile records the file that a command runs. A program in PATH is no script of the user.
func (s *scope) noteScriptFile(args []string) {
	program := programIn(args)
	if program < 0 || s.hasUnseenCode {
		return
	}
	run := scriptRun{name: args[program], folder: s.folder, set: maps.Clone(s.set)}
	if base := path.Base(run.name); base == "sh" || base == "bash" {
		letters, next := shellOptions(args, program+1)
		if strings.ContainsAny(letters, "cil") || next >= len(args) {
			return
		}
		run.name, run.isForShell = args[next], true
	} else if !strings.Contains(run.name, "/") {
		return
	}
	if !path.IsAbs(run.name) {
		run.name = path.Join(s.folder, run.name)
	}
	for _, arg := range args[:program] {
		if name, _, ok := strings.Cut(arg, "="); ok { // as in "env RATE=3 ./grow"
			run.set[name] = true
		}
	}
	s.use.files = append(s.use.files, run)
}

// needed returns the variables that the script can only get from the environment of the command line.
// A script with an absolute path counts only in the current folder, because others belong to the system.
func (r scriptRun) needed(depth int) []string {
	if path.IsAbs(r.name) {
		if folder, err := os.Getwd(); err != nil || !strings.HasPrefix(r.name, folder+"/") {
			return nil
		}
	}
	use := useInFile(r.name, r.isForShell)
	if use == nil || depth == maxScriptDepth {
		return nil
	}
	names := slices.Clone(use.needed)
	for _, inner := range use.files {
		if !path.IsAbs(inner.name) {
			inner.name = path.Join(r.folder, inner.name)
		}
		inner.folder = path.Join(r.folder, inner.folder)
		names = append(names, inner.needed(depth+1)...)
	}
	return slices.DeleteFunc(names, func(name string) bool { return r.set[name] })
}

// useInFile returns the use of variables in a file, or nil if it is no shell script. Unless a shell is known
// to read it, the file must be executable, and name a shell in its first line.
func useInFile(name string, isForShell bool) *variableUse {
	const executableBits = 0o111
	info, err := os.Stat(name)
	if err != nil || !info.Mode().IsRegular() || info.Size() > maxScriptBytes {
		return nil
	}
	if isExecutable := info.Mode()&executableBits != 0; !isForShell && !isExecutable {
		return nil
	}
	var known []scriptFile
	if list := knownScripts.Load(); list != nil {
		known = *list
	}
	for _, script := range known {
		if os.SameFile(script.info, info) && script.info.ModTime().Equal(info.ModTime()) && script.info.Size() == info.Size() {
			return script.use
		}
	}
	script := scriptFile{info: info}
	if text, err := os.ReadFile(name); err == nil && (isForShell || shellLine.Match(text)) {
		script.use = variablesOf([]string{"bash", "-c", string(text)})
	}
	knownScripts.Store(new(append([]scriptFile{script}, known[:min(len(known), maxKnownScripts-1)]...)))
	return script.use
}
