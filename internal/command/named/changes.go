package named

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"farm/internal/api"
)

// This file decides which changes in the ledger can have made the results of a job stale.
//
// A command can read any file that was there when it ran. So a new content in such a file, or its
// removal, is a change that may have made the result stale, whoever has caused it. Only these files
// are exceptions:
//
//   - Files that the command line names. Their change makes an input run again.
//   - The command's own products, and the logs of farm.
//   - The scripts of other commands.
//   - In a pipeline, the inputs of the earlier stages and the products of the later ones. A stage
//     is later if it names a product. For jobs that state their earlier jobs, pipeline.explains
//     decides.
//
// A new file is no change, unless the line names its folder, and that folder is too large to
// follow.
//
// A job that starts has checked its results, and the user has accepted the changes so far. A later
// job therefore compares the contents with those at the start of the last job that has the result.
// An accepted change needs no record of its own.

// Changes returns the paths of the files that may have made the results of a job stale, the latest
// change first. The job with the ID origin has computed these results; it can be the same job.
func (v *Visit) Changes(job *api.Job, origin string) (paths []string) {
	if v == nil {
		return nil
	}
	// holder is the job that has the results now, and producer is the job that has computed them.
	holder, producer := v.ledger.visit(job.Id), v.ledger.visit(origin)
	if holder.Created != job.Created { // an earlier job has had that ID
		holder = visitRecord{}
	}
	if origin == job.Id {
		producer = holder
	}
	// Times that the ledger lacks are 0, and cmp.Or then takes the next best one.
	checked := cmp.Or(holder.Checked, producer.Start, job.Created)
	began := cmp.Or(producer.Resumed, producer.Start, checked)
	filter := changeFilter{Visit: v, stages: v.pipeline(), began: began, checked: checked, ended: holder.End}
	for name, e := range v.ledger.Files {
		if e.Changed > filter.checked && filter.isChange(name, e) {
			paths = append(paths, name)
		}
	}
	slices.SortFunc(paths, func(a, b string) int {
		return cmp.Or(cmp.Compare(v.ledger.Files[b].Changed, v.ledger.Files[a].Changed), cmp.Compare(a, b))
	})
	return paths
}

// changeFilter decides which changed files matter for the results of one job.
type changeFilter struct {
	*Visit
	stages  pipeline
	began   int64 // start of the job that has computed the results
	checked int64 // the last time at which the results were up to date
	ended   int64 // no input has run after this time
}

// isChange reports whether the last change of a file can have made the results stale.
func (f *changeFilter) isChange(name string, e *entry) bool {
	command := f.record.Command
	// For a job in private folders, only the modules that its scripts may import count.
	isInView := f.here || f.modules.match(name)
	isOwnOutput := f.printed[name] || (e.getsClientOutput() && slices.Contains(e.Owners, command))
	// A newer file counts too if it lies in a named folder that is too large to follow.
	mayBeInput := e.existedAt(f.began) || (e.exists() && patterns(f.ledger.Steps[command].Wide).match(name))
	switch {
	case !isInView, !mayBeInput, isOwnOutput, e.Log, f.ignored.match(name), e.isUnchanged(f.checked, f.ended):
		return false
	// A stage of the pipeline has made the change, or has run again because of it.
	case !f.declaredInUse.has(name) && f.stages.explains(e, command):
		return false
	// A continued job cannot run an input again, so even a named file counts, unless the command
	// itself has written it. A Handmade file is one that appeared while no job ran.
	case f.inUse.has(name):
		return e.Handmade || e.Command != command || f.declaredInUse.has(name)
	// The exceptions above: a named file, a product of the command, or a script.
	case f.followed.has(name), slices.Contains(e.Readers, command), f.isOwnProduct(e), e.Script && !f.modules.match(name):
		return false
	}
	if f.laterStages == nil {
		f.earlierStages, f.laterStages = f.ledger.stages(command)
	}
	return !f.isInputOfEarlierStage(e) && !f.isProductOfLaterStage(e)
}

// isOwnProduct reports whether the command has written the last change of a file that its programs
// have created. It also accepts the removal of such a file, and the growth of a log to which
// several commands append.
func (v *Visit) isOwnProduct(e *entry) bool {
	if e.Handmade || !slices.Contains(e.Owners, v.record.Command) {
		return false
	}
	isSharedLog := e.Grown && !e.changedByUser()
	// Maker is the hash of the programs of the job that has created the file, or 0 if no job is
	// known.
	hasMadeIt := e.Maker == v.record.Programs || e.Maker == 0
	isOwnOrRemoved := e.Command == v.record.Command || !e.exists()
	return isSharedLog || (hasMadeIt && isOwnOrRemoved)
}

// isInputOfEarlierStage reports whether an earlier stage reads a file, and has run since its
// change. The change has then reached the products of that stage, which the present command names.
func (f *changeFilter) isInputOfEarlierStage(e *entry) bool {
	return slices.ContainsFunc(e.Readers, func(c commandID) bool { return f.earlierStages[c] && f.ledger.Steps[c].Ended >= e.Changed })
}

// isProductOfLaterStage reports whether only later stages have written a file, and the user has
// neither created nor edited it.
func (f *changeFilter) isProductOfLaterStage(e *entry) bool {
	isEdited := e.changedByUser() && e.exists()
	return !e.Handmade && !isEdited && !slices.ContainsFunc(e.Owners, func(c commandID) bool { return !f.laterStages[c] })
}

// stages returns the commands whose products the given command names, and the commands that name
// its products, also indirectly. The Owners of a file have written it, and its Followers name it.
func (l *ledger) stages(command commandID) (earlier, later map[commandID]bool) {
	forward, backward := map[edge[commandID]]bool{}, map[edge[commandID]]bool{}
	for _, e := range l.Files {
		for _, writer := range e.Owners {
			for _, follower := range e.Followers {
				if !e.Log && !slices.Contains(e.Owners, follower) {
					forward[edge[commandID]{from: writer, to: follower}] = true
					backward[edge[commandID]{from: follower, to: writer}] = true
				}
			}
		}
	}
	return reachable(backward, command), reachable(forward, command)
}

// edge leads from one command or job to another.
type edge[T comparable] struct{ from, to T }

// reachable returns the commands or jobs that can be reached from starts, without starts
// themselves.
func reachable[T comparable](links map[edge[T]]bool, starts ...T) map[T]bool {
	found := map[T]bool{}
	for _, start := range starts {
		found[start] = true
	}
	for before := 0; before < len(found); { // until a pass finds nothing new
		before = len(found)
		for link := range links {
			if found[link.from] {
				found[link.to] = true
			}
		}
	}
	for _, start := range starts {
		delete(found, start)
	}
	return found
}

// RecordFilesInUse records the named files of a task of the job that the client continues, for
// Changes. That job cannot run an input again, so Changes must also report the files that all its
// inputs name, and the files of a running input. Finder.Changed compares the files of finished
// inputs.
func (v *Visit) RecordFilesInUse(t *api.Task, isRunning bool) {
	for _, file := range t.Named {
		if file.Appended || (!isRunning && !file.Common) {
			continue
		}
		v.inUse.add(v.key(file.Path), file.Scope == api.NamedFile_TREE)
		if file.Declared {
			const withFilesBelow = true
			v.declaredInUse.add(v.key(file.Path), withFilesBelow)
		}
	}
}

// Knows reports whether the ledger has a visit of a job.
func (v *Visit) Knows(job *api.Job) bool { return v.ledger.visit(job.Id).Created == job.Created }

// RecordReads is RecordFilesInUse for a client without a Finder. It records each named file of a
// task, except those that the task has written.
func (v *Visit) RecordReads(t *api.Task) {
	read, written := &api.Task{}, t.GetLeft().GetWritten()
	for i, file := range t.Named {
		if i >= len(written) || !written[i] {
			read.Named = append(read.Named, file)
		}
	}
	const isRunning = true // so that the files of single inputs count too
	v.RecordFilesInUse(read, isRunning)
}

// accepts reports whether the user accepts the change of a named file for a job that continues, or
// has done so earlier.
func (v *Visit) accepts(job, path string) bool {
	if v == nil {
		return false
	}
	name, earlier := v.key(path), v.ledger.visit(job)
	e := v.ledger.Files[name]
	isUnchangedSince := e != nil && e.Changed <= earlier.Checked
	return v.ignored.match(name) || (isUnchangedSince && patterns(earlier.Accepted).match(name))
}

// isUnnamedOutput reports whether the command has written a file without naming it. A file to which
// a client prints its results or messages does not count.
func (v *Visit) isUnnamedOutput(e *entry) bool {
	return !e.getsClientOutput() && slices.Contains(e.Owners, v.record.Command) && !slices.Contains(e.Followers, v.record.Command)
}

// lostOutput returns an unnamed output that the user has edited or removed after a time, or "". Of
// several such files, it returns the first by name.
func (v *Visit) lostOutput(since int64) (first string) {
	for name, e := range v.ledger.Files {
		isLost := e.changedByUser() && e.Changed > since && !e.Handmade && v.isUnnamedOutput(e)
		if isLost && !e.isUnchanged(since, 0) && !v.ignored.match(name) {
			first = min(name, cmp.Or(first, name))
		}
	}
	return first
}

// overlap describes the files whose last writer is one job with another command.
type overlap struct {
	paths  []string // unnamed outputs of the present command
	others int      // number of the job's other files
}

// overlaps returns, by job ID, the overlap of each job that has another command and is not in a
// pipeline with the present one.
func (v *Visit) overlaps() map[string]overlap {
	byJob, stages := map[string]overlap{}, v.pipeline()
	for name, e := range v.ledger.Files {
		if e.Job == "" || e.Command == v.record.Command || stages.all[e.Command] || e.getsClientOutput() {
			continue
		}
		o := byJob[e.Job]
		if v.isUnnamedOutput(e) {
			o.paths = append(o.paths, name)
		} else {
			o.others++
		}
		byJob[e.Job] = o
	}
	return byJob
}

// Replaced returns a sentence if a later job has replaced the unnamed outputs of the command, and
// otherwise "". Such a job has written one of these files for each input, and no others. It is the
// same work with other settings, so no earlier result is valid.
func (v *Visit) Replaced() string {
	if v == nil {
		return ""
	}
	const sentence = "job %s has replaced outputs of this command, such as %.200q"
	if job, path := v.replacedInPipeline(v.pipeline()); job != "" {
		return fmt.Sprintf(sentence, job, path)
	}
	overlaps := v.overlaps()
	for _, job := range slices.Backward(v.ledger.Visits) {
		o := overlaps[job.Job]
		if job.Command == v.record.Command {
			break // only the jobs after the command's last one count
		}
		wroteOnePerInput := o.others == 0 && len(o.paths) >= max(job.Inputs, 1)
		if wroteOnePerInput && v.ledger.ranAlone(job) {
			return fmt.Sprintf(sentence, job.Job, slices.Min(o.paths))
		}
	}
	return ""
}

// covers reports whether the scan of the current folder includes a path.
func (v *Visit) covers(name string) bool {
	return v != nil && v.here && filepath.IsLocal(v.key(name+"/."))
}

// isTouched reports whether the user has changed or removed an output in a folder since the start
// of a job.
func (v *Visit) isTouched(folder, job string) bool {
	if !v.covers(folder) {
		return false
	}
	below, start := pathSet{v.key(folder): true}, v.ledger.visit(job).Start
	for name, e := range v.ledger.Files {
		if len(e.Owners) > 0 && e.changedByUser() && e.Changed > start && below.has(name) {
			return true
		}
	}
	return false
}
