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
)

// scriptFile has the variables that a version of a file needs.
type scriptFile struct {
	info  os.FileInfo
	names []string
}

// knownScripts saves parsing, because all inputs of a job run the same scripts.
var knownScripts atomic.Pointer[[]scriptFile]

// shellLine matches the first line of a shell script.
var shellLine = regexp.MustCompile(`^#!\s*(\S*/env\s+|\S*/)(ba|da)?sh\b`)

// scriptRun is a command that runs a file, which can be a shell script of the user.
type scriptRun struct {
	name       string
	isForShell bool            // it is the argument of sh or bash
	set        map[string]bool // the variables that the command line has set for it
}

// noteScriptFile records the file that a command runs. A program in PATH is no script of the user.
func (s *scope) noteScriptFile(args []string) {
	program := programIn(args)
	if program < 0 || s.hasUnseenCode {
		return
	}
	run := scriptRun{name: args[program], set: maps.Clone(s.set)}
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
func (r scriptRun) needed() []string {
	if path.IsAbs(r.name) {
		if folder, err := os.Getwd(); err != nil || !strings.HasPrefix(r.name, folder+"/") {
			return nil
		}
	}
	return slices.DeleteFunc(slices.Clone(neededByFile(r.name, r.isForShell)), func(name string) bool { return r.set[name] })
}

// neededByFile returns the variables that a file needs if it is a shell script. Unless a shell is known
// to read it, the file must be executable, and name a shell in its first line.
func neededByFile(name string, isForShell bool) []string {
	const executableBits = 0o111
	info, err := os.Stat(name)
	if err != nil || !info.Mode().IsRegular() || info.Size() > maxScriptBytes || (!isForShell && info.Mode()&executableBits == 0) {
		return nil
	}
	var known []scriptFile
	if list := knownScripts.Load(); list != nil {
		known = *list
	}
	for _, script := range known {
		if os.SameFile(script.info, info) && script.info.ModTime().Equal(info.ModTime()) && script.info.Size() == info.Size() {
			return script.names
		}
	}
	script := scriptFile{info: info}
	if text, err := os.ReadFile(name); err == nil && (isForShell || shellLine.Match(text)) {
		script.names = variablesOf([]string{"bash", "-c", string(text)}).needed
	}
	knownScripts.Store(new(append([]scriptFile{script}, known[:min(len(known), maxKnownScripts-1)]...)))
	return script.names
}
