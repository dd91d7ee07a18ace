package placement

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/work/kinds"
)

// Unseen is a folder that a worker has looked for in vain.
type Unseen struct {
	Need  string // see kinds.FolderNeed
	Cause string // for people; it names the worker and the folder
	Until int64  // log time at which the caller lets the worker look again
}

// unseen returns the index of a need in Worker.Unseen, or -1.
func (w *Worker) unseen(need string) int {
	return slices.IndexFunc(w.Unseen, func(u Unseen) bool { return u.Need == need })
}

// maySee reports whether a need names a folder for which the worker has not looked in vain.
func (w *Worker) maySee(need string) bool {
	return w.SeeksFolders && kinds.IsFolderNeed(need) && w.unseen(need) < 0
}

// maxNamed is the number of further workers that WhyUnseen names.
const maxNamed = 8

// WhyUnseen names the workers that have not seen the folder of a need, with the cause of the first
// one, or returns "".
func (p *Placement) WhyUnseen(need string) string { return whyUnseen(need, p.workers) }

func whyUnseen(need string, workers []*Worker) (text string) {
	var others []string
	for _, w := range workers {
		switch i := w.unseen(need); {
		case i < 0:
		case text == "":
			text = strings.ToValidUTF8(w.Unseen[i].Cause, "") // the caller may have cut a character
		default:
			others = append(others, w.ID)
		}
	}
	if len(others) > maxNamed {
		others = append(others[:maxNamed], fmt.Sprintf("and %d more", len(others)-maxNamed))
	}
	if len(others) > 0 {
		text += "; nor can " + strings.Join(others, ", ")
	}
	return text
}

// missingFolder describes the wait of tasks without a worker if some lack nothing but their folder,
// and otherwise returns "".
func missingFolder(needs []string, workers []*Worker) string {
	need := kinds.FolderIn(needs)
	if need == "" {
		return ""
	}
	others := slices.DeleteFunc(slices.Clone(needs), kinds.IsFolderNeed)
	workers = slices.DeleteFunc(slices.Clone(workers), func(w *Worker) bool { return !w.fits(others) })
	if len(workers) == 0 {
		return ""
	}
	if why := whyUnseen(need, workers); why != "" {
		return "a worker that sees the folder of --here, there is none: " + why
	}
	return "a worker that knows --here, there is none: all have an earlier version of farm"
}
