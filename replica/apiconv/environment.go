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
// schedule, unless the reader may see them. The reader is nil in an open farm. owner is the token
// of the work, and o has its options. Each answer with the variables or the named files of a
// command must pass here.
func hideEnvironment(w *api.Work, reader *record.Token, owner string, o *record.TaskOptions) {
	if len(w.GetEnv()) == 0 || reader == nil || reader.MayReadEnvironment(owner, o) {
		return
	}
	named.HideValues(w)
	w.Declared, w.Purpose = nil, nil // these hashes include the paths of files, so they could confirm a guess
	for i, text := range w.Env {
		name, _, _ := strings.Cut(text, "=")
		w.Env[i] = name + "=" + hiddenValue
	}
}

// checkNotHidden returns an error if a submission has a variable from hideEnvironment.
func checkNotHidden(env []string) error {
	for _, text := range env {
		if name, value, _ := strings.Cut(text, "="); value == hiddenValue {
			return fmt.Errorf("the variable %s has the text %s in place of its value, which only the submitting token and administrators can read: "+
				"give the real value with --env (Env)", name, hiddenValue)
		}
	}
	return nil
}
