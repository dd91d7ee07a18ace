package shell

import (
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

// neededByFiles returns the variables that the user's shell scripts on a command line can only get from
// their environment. Such a script is a program with a relative path, or the argument of sh or bash.
func neededByFiles(args []string) (names []string) {
	isSeparator := func(r rune) bool { return strings.ContainsRune(" \t\n;&|()<>", r) }
	line := strings.Join(args, " ")
	previous := ""
	for word := range strings.FieldsFuncSeq(line, isSeparator) {
		followsShell := previous == "sh" || previous == "bash"
		if (followsShell && !strings.HasPrefix(word, "-")) || (strings.Contains(word, "/") && !path.IsAbs(word)) {
			names = append(names, neededByFile(word, followsShell)...)
		}
		previous = path.Base(word)
	}
	// The line can set a variable for its script, as in "RATE=3 ./grow".
	return slices.DeleteFunc(names, func(name string) bool { return strings.Contains(line, name+"=") })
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
