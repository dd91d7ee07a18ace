package work

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"farm/internal/command/shell"
)

// Scripts that were written for sbatch often use SLURM_JOB_ID or SLURM_ARRAY_TASK_ID to keep the
// files of their jobs apart. With --slurm that does not work, so this file warns of such scripts.
// farm does not set the second variable. The first is the same for all inputs in an allocation,
// because srun and squeue need its true value.

// maxFollowedPaths is the number of paths in scripts at which a VariableCheck looks for further
// scripts.
const maxFollowedPaths = 2048

// warnOfAllocation warns of the mentioned variables whose values differ between jobs of sbatch, but
// not between inputs. source names the command or script in the message.
func (c *VariableCheck) warnOfAllocation(source string, mentioned []string) {
	usesTaskID := slices.Contains(mentioned, "FARM_TASK")
	for _, name := range mentioned {
		var text string
		switch _, isSent := c.surroundings.Env[name]; {
		case isSent, c.warned[name]:
			continue
		case name == "SLURM_ARRAY_TASK_ID":
			text = "which farm does not set; give the command the number of its input, for example with --grid i=1..100 and {i}"
		case usesTaskID, c.surroundings.OwnAllocation, c.surroundings.Here:
			// FARM_TASK keeps the inputs apart, and so does an allocation for each input.
			// With --here, the job prints its own warning of what inputs share.
			continue
		case name == "SLURM_JOB_ID", name == "SLURM_JOBID":
			text = "which is the same for all inputs in an allocation; " +
				"for a file or folder that belongs to one input, add $FARM_TASK to its name, or use --own-allocation"
		default:
			continue
		}
		c.warned[name] = true
		c.streams.Message("warning: %s names %s, %s", source, name, text)
	}
}

// followScripts calls warnOfAllocation for the scripts that a script names, and for the scripts
// that they name.
func (c *VariableCheck) followScripts(path, text string) {
	for _, next := range pathsInScript(path, text) {
		next = filepath.Clean(next)
		if c.followedPaths[next] || len(c.followedPaths) >= maxFollowedPaths {
			continue
		}
		c.followedPaths[next] = true
		if text := readScript(next); text != "" {
			c.warnOfAllocation(strconv.Quote(next), variablesOfScript(text))
			if looksLikeScript(text) {
				c.followScripts(next, text)
			}
		}
	}
}

// pathsInScript returns the paths of the files that the script at a path may run.
func pathsInScript(path, text string) (paths []string) {
	// Known has the words whose values follow from these variables, and Unknown has the others.
	words := shell.ReadWords(text, map[string]string{"HOME": os.Getenv("HOME"), "PWD": ".", "SLURM_SUBMIT_DIR": "."})
	for _, w := range words.Known {
		for _, folder := range w.Folders { // to which the script may have changed
			paths = append(paths, shell.Join(folder, w.Text))
		}
		paths = append(paths, w.Text)
	}
	// For a word such as "$(dirname "$0")/common.sh", try its last part beside the script.
	for _, word := range words.Unknown {
		paths = append(paths, filepath.Join(filepath.Dir(path), filepath.Base(strings.Trim(word, `"`))))
	}
	return paths
}
