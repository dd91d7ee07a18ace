package named

import "slices"

// The jobs of a pipeline run in one folder at the same time, so the ledger cannot tell which of
// them has written a file. Mostly it need not: farm runs an input again whenever an earlier stage
// has run it, and an earlier stage cannot read what a later one writes.
//
// The exception is a job that has taken the place of a stage:
//
//	clean | analyse1 | total
//	clean | analyse2 | total
//	clean | analyse1 | total
//
// The third pipeline must not reuse the results of analyse1 if analyse2 has overwritten their
// files. Only the times can show that.

// pipeline describes the other jobs in the pipelines that have had the present command.
type pipeline struct {
	jobs       map[string]bool    // by ID
	all        map[commandID]bool // the commands of these jobs
	onSamePath map[commandID]bool // the stages before or after the present command, but not those on other branches
	earlier    map[commandID]bool // the stages that the present job follows, also indirectly
}

// pipeline builds the graph of the jobs in the ledger from their EarlierJobs, and returns the part
// that is connected to the jobs of the present command.
func (v *Visit) pipeline() pipeline {
	backward, forward, both := map[edge[string]]bool{}, map[edge[string]]bool{}, map[edge[string]]bool{}
	commands := map[string]commandID{}
	var ownJobs []string
	for _, job := range append(slices.Clip(v.ledger.Visits), v.record) {
		commands[job.Job] = job.Command
		if job.Command == v.record.Command {
			ownJobs = append(ownJobs, job.Job)
		}
		for _, earlier := range job.EarlierJobs {
			back, forth := edge[string]{from: job.Job, to: earlier}, edge[string]{from: earlier, to: job.Job}
			backward[back], both[back] = true, true
			forward[forth], both[forth] = true, true
		}
	}
	commandsOf := func(sets ...map[string]bool) map[commandID]bool {
		found := map[commandID]bool{}
		for _, jobs := range sets {
			for job := range jobs {
				if c := commands[job]; c != 0 { // otherwise it has not visited the folder
					found[c] = true
				}
			}
		}
		return found
	}
	jobs := reachable(both, ownJobs...)
	return pipeline{
		jobs:       jobs,
		all:        commandsOf(jobs),
		onSamePath: commandsOf(reachable(backward, ownJobs...), reachable(forward, ownJobs...)),
		earlier:    commandsOf(reachable(backward, v.record.Job)),
	}
}

// explains reports whether the last change of a file is no reason to doubt the results of a stage:
// the pipeline has written the file, or an earlier stage names it and has run again for that
// reason.
func (p pipeline) explains(e *entry, command commandID) bool {
	if len(p.all) == 0 {
		return false
	}
	isMember := func(c commandID) bool { return c == command || p.all[c] }
	// Owners are the commands that have written the file, and Followers those that name it.
	isRemovedProduct := !e.exists() && slices.ContainsFunc(e.Owners, isMember)
	isProduct := !e.Handmade && (isMember(e.Command) || isRemovedProduct)
	return isProduct || slices.ContainsFunc(e.Followers, func(c commandID) bool { return p.earlier[c] })
}

// replacedInPipeline returns a job that may have overwritten an unnamed output of the command, and
// that file. It searches the jobs since the command's last complete run, the newest first. It
// returns "" if there is none, or if the command has never been in a pipeline.
func (v *Visit) replacedInPipeline(p pipeline) (job, path string) {
	if len(p.all) == 0 {
		return "", ""
	}
	ownRuns := slices.DeleteFunc(slices.Clone(v.ledger.Visits), func(r visitRecord) bool { return r.Command != v.record.Command || r.isIdle() })
	for _, rival := range slices.Backward(v.ledger.Visits) {
		isOwn := rival.Command == v.record.Command
		if isOwn && !rival.Open { // an unfinished job has not written all files again
			break
		}
		isOtherBranch := p.jobs[rival.Job] && !v.ledger.ranAlone(rival)
		if isOwn || rival.isIdle() || p.onSamePath[rival.Command] || isOtherBranch {
			continue
		}
		for name, e := range v.ledger.Files {
			// The search leaves out files that a client prints to, that were only appended to
			// (Grown), that the command names (Followers), or that are ignored.
			isUnnamed := !e.getsClientOutput() && !e.Grown && !slices.Contains(e.Followers, v.record.Command) && !v.ignored.match(name)
			sortsFirst := path == "" || name < path
			// The rival has made the last change, and a run of the command an earlier one.
			if isUnnamed && sortsFirst && rival.ranAt(e.Changed) && slices.ContainsFunc(ownRuns, e.changedDuring) {
				path = name
			}
		}
		if path != "" {
			return rival.Job, path
		}
	}
	return "", ""
}

// changedDuring reports whether the file has appeared, or lost one of its earlier contents, while a
// job ran.
func (e *entry) changedDuring(job visitRecord) bool {
	return job.ranAt(e.Seen) || slices.ContainsFunc(e.Past, func(p pastContent) bool { return job.ranAt(p.Until) })
}
