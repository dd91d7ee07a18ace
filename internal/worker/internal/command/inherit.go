package command

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"farm/internal/command/here"
	"farm/internal/work/names"
)

// maxPassed is the number of further variables that an operator can name.
const maxPassed = 256

var variableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// CheckPassed returns an error unless commands can inherit all these variables from their worker.
func CheckPassed(variables []string) error {
	if len(variables) > maxPassed {
		return fmt.Errorf("--pass-env names %d variables; the limit is %d", len(variables), maxPassed)
	}
	for _, variable := range variables {
		name, _, hasValue := strings.Cut(variable, "=") // the value can be a secret, so no error repeats it
		switch {
		case hasValue || !variableName.MatchString(name):
			return fmt.Errorf("--pass-env %s is invalid: give only the name of a variable, with letters, digits and '_'", names.Quote(name))
		case strings.HasPrefix(name, "FARM_"):
			return fmt.Errorf("--pass-env cannot pass %s, because farm's own variables can contain tokens: use another name", name)
		case slices.Contains(slices.Concat(folderVariables, threadVariables, gpuVariables), name):
			return fmt.Errorf("--pass-env cannot pass %s, because farm sets it for each run: a task can replace it with --env", name)
		}
	}
	return nil
}

// inheritedVariables returns the variables of this process that commands get, as NAME=VALUE.
func inheritedVariables(cfg Config) (env []string) {
	for _, name := range slices.Concat(here.SearchPaths(), inheritedGPUVariables(cfg), cfg.Passed) {
		if value, ok := os.LookupEnv(name); ok {
			env = append(env, name+"="+value)
		}
	}
	return env
}
