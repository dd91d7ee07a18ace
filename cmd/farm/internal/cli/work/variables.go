package work

import (
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/base/text/present"
	"farm/internal/command/here"
	"farm/internal/command/shell"
)

// A command on a worker lacks most of the user's environment variables. VariableCheck searches a
// command line, its scripts and its inputs for such variables, and warns of them. Surroundings
// decides which variables the runs do get.

// Surroundings describes where a command runs.
type Surroundings struct {
	Env  map[string]string // the variables of --env
	Here bool              // --here: the command runs in the folder of the user
	// Shell and Bash are as in tasks.Task.
	Shell, Bash bool
	// OwnWorkers means that all workers have the environment of this process.
	OwnWorkers bool
	// Slurm means that the command runs in allocations of its job. With Here, it then has the
	// environment of this process.
	Slurm         bool
	OwnAllocation bool // each run has an allocation to itself
	Reuse         bool // --reuse: an input can get the result of an earlier run
	IsAwaited     bool // the user waits, and sees each failure
}

var (
	// setForRuns are variables that each run has.
	setForRuns = []string{"PATH", "HOME", "PWD", "TMPDIR", "LANG", "TZ", "PYTHONUNBUFFERED", "OMP_NUM_THREADS", "OPENBLAS_NUM_THREADS", "MKL_NUM_THREADS", "GOMAXPROCS",
		"_", "SHLVL", "OLDPWD"} // these belong to the shell
	setByBash  = []string{"HOSTNAME", "SHELL"}
	setForTask = []string{"FARM_TASK", "FARM_ATTEMPT", "FARM_JOB", "FARM_WORKER", "FARM_CPUS"}
)

// provides reports whether the runs get a variable of this process, so that no warning is needed.
// With --reuse, a variable of a batch script counts only if the reuse compares its value.
func (s Surroundings) provides(name string) bool {
	_, isSent := s.Env[name]
	switch {
	case isSent, slices.Contains(setForRuns, name), slices.Contains(setForTask, name):
		return true
	case s.Bash && slices.Contains(setByBash, name):
		return true
	case s.Slurm && strings.HasPrefix(name, "SLURM"):
		return true
	case s.isBatch() && !s.Reuse && !strings.HasPrefix(name, "FARM_"):
		return true
	case s.Here:
		return slices.Contains(here.Variables(), name)
	}
	return s.OwnWorkers && slices.Contains(here.SearchPaths(), name)
}

// isBatch reports whether the command has the environment of a batch script.
func (s Surroundings) isBatch() bool { return s.Slurm && s.Here }

const (
	// maxScriptWords is the number of different words for which a VariableCheck looks for a script.
	maxScriptWords = 256
	// maxScriptBytes is the size up to which a text file can be a script.
	maxScriptBytes = 128 << 10
)

// VariableCheck warns, once for each, of the user's environment variables that a command or its
// scripts mention, but that farm does not send to the workers. farm never sends a variable unasked,
// because it can be a secret. A mention can be harmless, so it is no error.
//
// If the user waits for the work, the check skips the variables that a shell on the command line
// certainly reads. The worker refuses to start without these, so the user sees that error instead.
type VariableCheck struct {
	streams      *console.Streams
	surroundings Surroundings

	mu            sync.Mutex
	warned        map[string]bool // the variables that need no further warning
	triedWords    map[string]bool // the words that checkScript has tried
	followedPaths map[string]bool // the paths that followScripts has tried
	checksInputs  bool            // the command line has been checked, so further words come from inputs
}

// WarnOfVariables checks a command line and the scripts that it names. The result can check the
// inputs of that command.
func WarnOfVariables(streams *console.Streams, command []string, s Surroundings) *VariableCheck {
	c := &VariableCheck{streams: streams, surroundings: s, warned: map[string]bool{}, triedWords: map[string]bool{}, followedPaths: map[string]bool{}}
	if s.IsAwaited && !s.isBatch() {
		// The worker reports these variables itself.
		for _, name := range (shell.Line{Command: command, Shell: s.Shell, Bash: s.Bash, Env: s.Env}).Exported() {
			c.warned[name] = true
		}
	}
	c.check("the command", command...)
	c.checksInputs = true
	return c
}

// Input checks the texts in an input and the scripts that they name. It is safe for concurrent use.
func (c *VariableCheck) Input(input json.RawMessage) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var value any
	_ = json.Unmarshal(input, &value) // the job reports an invalid input
	values := []any{value}
	switch v := value.(type) {
	case []any:
		values = v
	case map[string]any:
		values = slices.Collect(maps.Values(v))
	}
	for _, v := range values {
		if text, ok := v.(string); ok {
			c.check("an input", text)
		}
	}
}

// check warns of the variables in some arguments, and in the scripts that their words may name.
// source describes the arguments in messages.
func (c *VariableCheck) check(source string, args ...string) {
	line := strings.Join(args, " ")
	c.warn(source, namedVariables(line))
	if len(c.triedWords) >= maxScriptWords {
		return
	}
	words := slices.Clone(args)
	for _, w := range shell.ReadWords(line, map[string]string{"HOME": os.Getenv("HOME"), "PWD": "."}).Known {
		words = append(words, w.Text)
		for _, folder := range w.Folders {
			words = append(words, shell.Join(folder, w.Text))
		}
	}
	for _, word := range words {
		if !c.triedWords[word] && len(c.triedWords) < maxScriptWords {
			c.triedWords[word] = true
			c.checkScript(word)
		}
	}
}

// warn warns of the mentioned names that are set in the user's environment, and that the runs lack.
func (c *VariableCheck) warn(source string, mentioned []string) {
	var names []string
	for _, name := range mentioned {
		if os.Getenv(name) != "" && !c.warned[name] && !c.surroundings.provides(name) {
			names = append(names, name)
			c.warned[name] = true
		}
	}
	if len(names) > 0 {
		format := "%s names your %s %s, which farm does not send; if the runs need your value, add --env %s"
		if c.surroundings.isBatch() && c.surroundings.Reuse {
			format = "warning: %s names your %s %s, which --reuse does not compare; add --env %s"
		}
		c.streams.Message(format, source, present.Noun(len(names), "variable"), strings.Join(names, ", "), strings.Join(names, " --env "))
	}
	if c.surroundings.Slurm {
		c.warnOfAllocation(source, mentioned)
	}
}

// checkScript checks the small text file or the program that a word names, if there is one.
func (c *VariableCheck) checkScript(word string) {
	path := word
	if _, err := os.Stat(path); err != nil {
		path, _ = exec.LookPath(path) // readScript refuses an empty path
	}
	text := readScript(path)
	if c.checksInputs && !looksLikeScript(text) {
		return
	}
	c.warn(strconv.Quote(word), variablesOfScript(text))
	if c.surroundings.isBatch() && text != "" {
		c.followScripts(path, text)
	}
}

// looksLikeScript reports whether a text can be a script. Most other text files are data.
func looksLikeScript(text string) bool {
	return strings.HasPrefix(text, "#!") || strings.Contains(text, "$")
}

// readScript returns the content of a small text file, or "".
func readScript(path string) string {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() || info.Size() == 0 || info.Size() > maxScriptBytes {
		return ""
	}
	text, err := os.ReadFile(path)
	if err != nil || slices.Contains(text, 0) { // a zero byte means a binary file
		return ""
	}
	return string(text)
}

// variablesOfScript is like namedVariables for the lines of a script that are no comments.
func variablesOfScript(text string) (names []string) {
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(strings.TrimSpace(line), "#") {
			names = append(names, namedVariables(line)...)
		}
	}
	return names
}

var variableName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\b[A-Za-z_]\w*`) })

// namedVariables returns the words of a line that can read a variable in some language, as in
// $NAME, $((NAME+1)), printenv NAME and os.environ["NAME"].
func namedVariables(line string) (names []string) {
	for _, span := range variableName().FindAllStringIndex(line, -1) {
		before, name, after := line[:span[0]], line[span[0]:span[1]], line[span[1]:]
		isExpanded := strings.HasSuffix(strings.TrimRight(before, "{#!"), "$") // also ${NAME}, ${#NAME} and ${!NAME}
		isAssigned := strings.HasPrefix(after, "=") && !strings.HasPrefix(after, "==")
		isOption := strings.HasSuffix(before, " -") || strings.HasSuffix(before, " --")
		// {NAME} is a column of the input, except in the $ENV{NAME} of Perl.
		isColumn := strings.HasSuffix(before, "{") && !strings.HasSuffix(before, "ENV{") && strings.HasPrefix(after, "}")
		isSignal := name == "TERM" // as in "trap … TERM"
		hasOtherMeaning := isAssigned || isOption || isColumn || isSignal
		if isExpanded || !hasOtherMeaning {
			names = append(names, name)
		}
	}
	return names
}
