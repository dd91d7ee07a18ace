package named

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// maxShown is the number of changed files that a doubt names.
const maxShown = 3

// Doubts returns sentences about the files that have changed since some jobs, and that the present job does not follow.
// origins is as for Leave.
func (v *Visit) Doubts(origins map[string]int64) (doubts []string) {
	if paths := v.changedSince(origins); len(paths) > 0 {
		doubts = append(doubts, fmt.Sprintf("warning: changed since the earlier runs, but not on the command line: %s; "+
			"if the command uses such a file, declare it with --file or --attach, or run a new job without --reuse; "+
			"otherwise name it with --ignore-changes", listPaths(paths)))
	}
	if !v.complete {
		doubts = append(doubts, fmt.Sprintf("warning: the look for changed files in this folder could not finish within %v and %d files; "+
			"declare the files that the command line does not name with --file or --attach", v.limit, maxSurveyed))
	}
	return doubts
}

func listPaths(paths []string) string {
	var shown []string
	for _, name := range paths[:min(len(paths), maxShown)] {
		shown = append(shown, fmt.Sprintf("%.200q", name))
	}
	if more := len(paths) - maxShown; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(shown, ", "), more)
	}
	return strings.Join(shown, ", ")
}

// changedSince returns the paths for Doubts. The files that the earlier runs have found come before new ones, and then the
// latest change is the first.
func (v *Visit) changedSince(origins map[string]int64) []string {
	l, since := v.ledger, v.record.Start
	for job, end := range origins {
		since = min(since, cmp.Or(l.visit(job).Start, end, since))
	}
	j := judge{Visit: v, step: l.Steps[v.record.Command], origins: origins, upstream: v.upstream(), overlaps: v.overlaps()}
	var old, added []string
	for name, e := range l.Files {
		switch {
		case e.Changed <= since, v.printed[name], v.messages[name], v.follows(name), v.ignores(name), !j.matters(e):
		case e.Seen <= since:
			old = append(old, name)
		default:
			added = append(added, name)
		}
	}
	latestFirst := func(a, b string) int {
		return cmp.Or(cmp.Compare(l.Files[b].Changed, l.Files[a].Changed), cmp.Compare(a, b))
	}
	slices.SortFunc(old, latestFirst)
	slices.SortFunc(added, latestFirst)
	return append(old, added...)
}

// judge tells the changes that can make a result stale from the ordinary work of a pipeline.
type judge struct {
	*Visit
	step
	origins  map[string]int64
	upstream map[commandID]bool
	overlaps map[string]overlap
}

// matters reports whether the user should hear of the last change of a file, which is newer than a reused result. The answer does
// not depend on earlier warnings, because the result stays stale.
func (j judge) matters(e *entry) bool {
	isOwn := slices.Contains(e.Owners, j.record.Command)
	switch {
	case e.Command == j.record.Command:
		_, isOrigin := j.origins[e.Job]
		byOtherInputs := !isOrigin && e.Job != j.record.Job && e.Born < e.Changed
		return isOwn && (e.Handmade || byOtherInputs) // the user may have edited it during the job
	case isOwn: // a log or a scratch file that several steps share is no lost output
		o := j.overlaps[e.Job]
		isRival := o.others == 0 && (!e.Grown || j.ledger.visit(e.Job).Open)
		return e.Job == "" || isRival || len(o.paths) > 1
	case e.Stamp == 0 && (e.Seen > j.Computed || e.Printed != 0): // it has come and gone
		return false
	case slices.ContainsFunc(e.Followers, func(c commandID) bool { return j.passesOn(c, e) }):
		return false
	case e.Job != "" && e.Born > j.Rank: // only the output of a later step cannot be an input
		rank := j.ledger.Steps[e.Command].Rank
		byEarlierStep := rank != 0 && rank < j.Rank
		return e.Handmade || byEarlierStep
	}
	return true
}

// passesOn reports whether a command that names a file has carried its change to the files that the job follows.
func (j judge) passesOn(c commandID, e *entry) bool {
	s := j.ledger.Steps[c]
	hasRunSince := e.Command == c || max(s.Computed, s.Told) >= e.Changed
	return c == j.record.Command || (j.upstream[c] && hasRunSince)
}

// upstream returns the command of the job, and the commands whose outputs it names, also indirectly.
func (v *Visit) upstream() map[commandID]bool {
	links := map[[2]commandID]bool{}
	for _, e := range v.ledger.Files {
		for _, follower := range e.Followers {
			if e.Job != "" {
				links[[2]commandID{e.Command, follower}] = true
			}
		}
	}
	found := map[commandID]bool{v.record.Command: true}
	for before := 0; before < len(found); {
		before = len(found)
		for link := range links {
			if writer, follower := link[0], link[1]; found[follower] {
				found[writer] = true
			}
		}
	}
	return found
}

// overlap counts the files that a job with another command has written last.
type overlap struct {
	paths  []string // unnamed outputs of the present command
	others int
}

// overlaps returns the overlap of each job with another command.
func (v *Visit) overlaps() map[string]overlap {
	found := map[string]overlap{}
	for name, e := range v.ledger.Files {
		if e.Job == "" || e.Command == v.record.Command || e.Printed != 0 {
			continue
		}
		o := found[e.Job]
		if slices.Contains(e.Owners, v.record.Command) {
			o.paths = append(o.paths, name)
		} else {
			o.others++
		}
		found[e.Job] = o
	}
	return found
}

// Replaced returns a sentence if a later job has replaced the unnamed outputs of the command, and otherwise "". Such a job has
// written one of these files for each input, and no others. It is the same work with other settings, so no earlier result is valid.
func (v *Visit) Replaced() string {
	if v == nil {
		return ""
	}
	overlaps := v.overlaps()
	for _, job := range slices.Backward(v.ledger.Visits) {
		o := overlaps[job.Job]
		if job.Command == v.record.Command {
			break
		}
		if o.others == 0 && len(o.paths) >= max(job.Inputs, 1) && v.ledger.ranAlone(job) {
			return fmt.Sprintf("job %s has replaced outputs of this command, such as %.200q", job.Job, slices.Min(o.paths))
		}
	}
	return ""
}

// holdsOnlyOutputs reports whether jobs have created all the data in a folder below the current one.
func (v *Visit) holdsOnlyOutputs(folder string) bool {
	return v.covers(folder) && !v.anyBelow(folder, func(e *entry) bool { return e.Handmade && e.Size > 0 })
}

// isTouched reports whether the user has changed or removed an output in a folder.
func (v *Visit) isTouched(folder string) bool {
	return v.covers(folder) && v.anyBelow(folder, func(e *entry) bool {
		return e.Born != 0 && e.Job == "" && e.Changed > v.ledger.visit(v.record.Job).Start
	})
}

// anyBelow reports whether a file in a folder passes a test.
func (v *Visit) anyBelow(folder string, test func(*entry) bool) bool {
	prefix := v.key(folder) + "/"
	for name, e := range v.ledger.Files {
		if strings.HasPrefix(name, prefix) && test(e) {
			return true
		}
	}
	return false
}

// covers reports whether the look through the folder includes a path.
func (v *Visit) covers(name string) bool {
	return v != nil && !strings.HasPrefix(v.key(name+"/."), "/")
}
