package work

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"

	"farm/internal/frontend/console"
	"farm/internal/work/here"
)

// Surroundings describes where a command runs.
type Surroundings struct {
	Env  map[string]string // as in tasks.Task
	Here bool
	Bash bool
	// OwnWorkers means that all workers have the environment of this process.
	OwnWorkers bool
}

var (
	// setForRuns are variables that each run has.
	setForRuns = []string{"PATH", "HOME", "PWD", "TMPDIR", "LANG", "TZ", "PYTHONUNBUFFERED", "OMP_NUM_THREADS", "OPENBLAS_NUM_THREADS", "MKL_NUM_THREADS", "GOMAXPROCS",
		"_", "SHLVL", "OLDPWD"} // these belong to the shell
	setByBash  = []string{"HOSTNAME", "SHELL"}
	setForTask = []string{"FARM_TASK", "FARM_ATTEMPT", "FARM_JOB", "FARM_WORKER", "FARM_CPUS"}
)

// provides reports whether a run has a variable that this process has.
func (s Surroundings) provides(name string) bool {
	_, isSent := s.Env[name]
	switch {
	case isSent, slices.Contains(setForRuns, name), slices.Contains(setForTask, name):
		return true
	case s.Bash && slices.Contains(setByBash, name):
		return true
	case s.Here:
		return slices.Contains(here.Variables(), name)
	}
	return s.OwnWorkers && slices.Contains(here.SearchPaths(), name)
}

// WarnOfVariables tells the user of the exported variables that a command line names, but that do not travel. It is no error,
// because a worker can pass on a variable of its own. farm never sends one unasked, because it can be a secret.
func WarnOfVariables(streams *console.Streams, command []string, s Surroundings) {
	var names []string
	for _, name := range namedVariables(strings.Join(command, " ")) {
		if os.Getenv(name) != "" && !s.provides(name) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(names) > 0 {
		streams.Message("warning: the command names your %s %s, which the runs do not get; add --env %s, unless a value is secret, because everybody who can see the work can read it",
			console.Plural(len(names), "variable"), strings.Join(names, ", "), strings.Join(names, " --env "))
	}
}

var variableName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\b[A-Za-z_]\w*`) })

// namedVariables returns the words of a line that can read a variable in some language, as in $NAME, $((NAME+1)),
// printenv NAME and os.environ["NAME"].
func namedVariables(line string) (names []string) {
	for _, at := range variableName().FindAllStringIndex(line, -1) {
		before, name, after := line[:at[0]], line[at[0]:at[1]], line[at[1]:]
		isExpanded := strings.HasSuffix(strings.TrimRight(before, "{#!"), "$")
		isAssigned := strings.HasPrefix(after, "=") && !strings.HasPrefix(after, "==")
		isOption := strings.HasSuffix(before, " -") || strings.HasSuffix(before, " --")
		isColumn := strings.HasSuffix(before, "{") && !strings.HasSuffix(before, "ENV{") && strings.HasPrefix(after, "}")
		hasOtherMeaning := isAssigned || isOption || isColumn
		if isExpanded || !hasOtherMeaning {
			names = append(names, name)
		}
	}
	return names
}
