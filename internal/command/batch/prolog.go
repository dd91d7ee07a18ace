package batch

import (
	"fmt"
	"strings"
)

// A task prolog is a script that Slurm runs before each task. Sites use theirs to set variables
// such as TMPDIR to folders of the job, while farm gives each input its own. If the input's script
// calls srun, the site's prolog runs again, and resets these variables. srun then runs the program
// in SLURM_TASK_PROLOG, and obeys the lines "export NAME=VALUE" in its output. farm uses that
// second prolog to restore the input's values.

// PrologVariable names the task prolog of the user.
const PrologVariable = "SLURM_TASK_PROLOG"

// PrologProgram is the text of farm's prolog. It only evaluates a variable, and is the same for all
// inputs, because a Slurm job that a script submits inherits its path and outlives the input. Slurm
// passes on a variable whose name begins with SLURM_ even after --export=NONE.
const PrologProgram = "#!/bin/sh\neval \"$SLURM_FARM_PROLOG\"\n"

// Prolog describes the work of PrologProgram for one input.
type Prolog struct {
	Program string            // path of PrologProgram
	Paths   map[string]string // the input's values for the names of SitePaths
	Share   Share
	Alarm   string // a file that a task creates if it gets a GPU outside the share
	Next    string // the user's own prolog, or empty
}

// PrologVariables returns the variables that give srun a prolog, or nil if the input needs none.
func (a *Allocation) PrologVariables(p Prolog) []string {
	var lines []string
	for _, site := range a.site {
		inputPath, ok := p.Paths[site.Name]
		if ok && !strings.ContainsFunc(site.Name, isNotInName) {
			// Replace only the site's value. Any other one was set by the script, and stays.
			const restore = `[ "$%s" != %s ] || { export %[3]s; printf 'export %%s\n' %[3]s; }`
			lines = append(lines, fmt.Sprintf(restore, site.Name, quote(site.Value), quote(site.Name+"="+inputPath)))
		}
	}
	// Create the file p.Alarm if srun gives a task a GPU outside the input's share.
	if gpus := a.gpusOf(p.Share); len(gpus) > 0 && len(gpus) < len(a.gpus) {
		lines = append(lines, fmt.Sprintf(`(IFS=,; for gpu in $SLURM_STEP_GPUS; do case %s in *,$gpu,*) ;; *) true >%s;; esac; done)`,
			quote(","+strings.Join(gpus, ",")+","), quote(p.Alarm)))
	}
	if len(lines) == 0 {
		return nil
	}
	last := "true" // a prolog that fails ends its task
	if p.Next != "" {
		last = "exec " + quote(p.Next)
	}
	// Run the lines only in this job: a job that the script submits has its own folders and GPUs.
	script := fmt.Sprintf(`[ "$SLURM_JOB_ID" != %s ] || { %s; }; %s`, quote(a.ID()), strings.Join(lines, "; "), last)
	return []string{PrologVariable + "=" + p.Program, "SLURM_FARM_PROLOG=" + script}
}

// isNotInName reports whether sh refuses a character in the name of a variable.
func isNotInName(r rune) bool {
	return !strings.ContainsRune("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_", r)
}

// quote returns a word for sh.
func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
