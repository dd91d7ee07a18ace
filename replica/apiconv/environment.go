package apiconv

import (
	"fmt"
	"strings"

	"farm/internal/api"
	"farm/internal/command/named"
	"farm/scheduler/record"
)

// hiddenValue replaces the value of an environment variable for a reader who must not learn it. It
// is not empty, so that the node recognises it if a client of any release submits what it has read.
const hiddenValue = "[hidden by farm]"

// hideEnvironment removes the values of the environment variables from the work of a task or
// schedule, unless the reader's token may see them. The reader is nil in a farm without tokens.
// owner is the ID of the token that has submitted the work. Each answer that has the variables of a
// command, or the files that the command names, must pass through this function.
func hideEnvironment(work *api.Work, reader *record.Token, owner string, opts *record.TaskOptions) {
	if len(work.GetEnv()) == 0 || reader == nil || reader.MayReadEnvironment(owner, opts) {
		return
	}
	named.HideValues(work)                 // the paths of named files can contain the values
	work.Declared, work.Purpose = nil, nil // these hashes include the paths of files, so they could confirm a guess
	for i, variable := range work.Env {
		name, _, _ := strings.Cut(variable, "=")
		work.Env[i] = name + "=" + hiddenValue
	}
}

// checkNotHidden returns an error if a variable of a submission has the value hiddenValue.
func checkNotHidden(env []string) error {
	for _, variable := range env {
		if name, value, _ := strings.Cut(variable, "="); value == hiddenValue {
			return fmt.Errorf("the variable %s has the text %s in place of its value, which only the submitting token and administrators can read: "+
				"give the real value with --env (Env)", name, hiddenValue)
		}
	}
	return nil
}
