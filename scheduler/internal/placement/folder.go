package placement

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/work/kinds"
)

// A command with --here runs in the user's own folder, so its tasks need a worker that sees this
// folder (kinds.FolderNeed). Nobody knows that in advance. A worker with SeeksFolders therefore
// meets every such need, until it has looked for the folder in vain, and the caller lists the need
// in Worker.Unseen.

// Unseen is a folder that a worker has looked for in vain.
type Unseen struct {
	Need  string // see kinds.FolderNeed
	Cause string // for people; it names the worker and the folder
	Until int64  // log time at which the caller lets the worker look again
}

// indexOfUnseen returns the index of a need in Worker.Unseen, or -1.
func (w *Worker) indexOfUnseen(need string) int {
	return slices.IndexFunc(w.Unseen, func(u Unseen) bool { return u.Need == need })
}

// maySee reports whether a need names a folder that the worker may be able to see.
func (w *Worker) maySee(need string) bool {
	return w.SeeksFolders && kinds.IsFolderNeed(need) && w.indexOfUnseen(need) < 0
}

// maxNamedWorkers is the number of further workers that WhyUnseen names.
const maxNamedWorkers = 8

// WhyUnseen names the workers that have not seen the folder of a need, with the cause of the first
// such worker. It returns "" if there is none.
func (p *Placement) WhyUnseen(need string) string { return whyUnseen(need, p.workers) }

func whyUnseen(need string, workers []*Worker) (text string) {
	var otherIDs []string
	for _, worker := range workers {
		i := worker.indexOfUnseen(need)
		if i < 0 {
			continue
		}
		if text == "" {
			text = strings.ToValidUTF8(worker.Unseen[i].Cause, "") // the caller may have cut a character
		} else {
			otherIDs = append(otherIDs, worker.ID)
		}
	}
	if len(otherIDs) > maxNamedWorkers {
		otherIDs = append(otherIDs[:maxNamedWorkers], fmt.Sprintf("and %d more", len(otherIDs)-maxNamedWorkers))
	}
	if len(otherIDs) > 0 {
		text += "; nor can " + strings.Join(otherIDs, ", ")
	}
	return text
}

// missingFolder describes the wait of tasks whose needs no worker meets, if some worker meets all
// needs but that for the folder. Otherwise it returns "".
func missingFolder(needs []string, workers []*Worker) string {
	need := kinds.FolderIn(needs)
	if need == "" {
		return ""
	}
	otherNeeds := slices.DeleteFunc(slices.Clone(needs), kinds.IsFolderNeed)
	fitting := slices.DeleteFunc(slices.Clone(workers), func(w *Worker) bool { return !w.fits(otherNeeds) })
	if len(fitting) == 0 {
		return ""
	}
	if why := whyUnseen(need, fitting); why != "" {
		return "a worker that sees the folder of --here, there is none: " + why
	}
	// No worker has looked for the folder, so all of them lack SeeksFolders.
	return "a worker that knows --here, there is none: all have an earlier version of farm"
}
