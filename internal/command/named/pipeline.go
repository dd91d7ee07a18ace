package named

import "slices"

// The jobs of a pipeline run in one folder at the same time, so the ledger cannot tell which of them has written a file. It need
// not: farm runs an input again whenever an earlier stage has run it, and an earlier stage cannot read what a later one writes.

// commandsOf returns the commands of some jobs, as far as they have visited the folder.
func (l *ledger) commandsOf(jobs []string) (commands []commandID) {
	for _, job := range jobs {
		if c := l.visit(job).Command; c != 0 {
			commands = append(commands, c)
		}
	}
	return commands
}

// pipeline has the commands that have been in a pipeline with the present one.
type pipeline struct {
	earlier map[commandID]bool // those that it follows, also indirectly
	all     map[commandID]bool
}

// pipeline returns the other commands in the pipelines of the present one.
func (v *Visit) pipeline() pipeline {
	own := v.record.Command
	links := map[[2]commandID]bool{}
	for _, earlier := range v.record.Follows { // the past can have had other earlier stages
		links[[2]commandID{own, earlier}] = true
	}
	both := map[[2]commandID]bool{}
	for _, job := range append(slices.Clip(v.ledger.Visits), v.record) {
		for _, earlier := range job.Follows {
			both[[2]commandID{job.Command, earlier}], both[[2]commandID{earlier, job.Command}] = true, true
			if job.Command != own {
				links[[2]commandID{job.Command, earlier}] = true
			}
		}
	}
	return pipeline{earlier: reachable(own, links), all: reachable(own, both)}
}

// explains reports whether the last change of a file is no reason to doubt the results of a stage: the pipeline has
// written the file, or an earlier stage names it and has run again for that reason.
func (p pipeline) explains(e *entry, own commandID) bool {
	if len(p.all) == 0 {
		return false
	}
	isMember := func(c commandID) bool { return c == own || p.all[c] }
	isRemovedProduct := e.Stamp == 0 && slices.ContainsFunc(e.Owners, isMember)
	isProduct := !e.Handmade && (isMember(e.Command) || isRemovedProduct)
	return isProduct || slices.ContainsFunc(e.Followers, func(c commandID) bool { return p.earlier[c] })
}
