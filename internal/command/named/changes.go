package named

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sort"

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
//   - In a pipeline, the inputs of the earlier stages and the products of the later ones. A stage
//     is later if it names a product. For jobs that state their earlier jobs, pipeline.explains
//     decides.
//
// A script can also find files by a pattern of its own. So a new file is a change too, unless a job
// has created it, or a new input names it. A job that continues accepts new files.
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
	filter := changeFilter{Visit: v, stages: v.pipeline(), began: began, checked: checked, ended: holder.End, continues: job.Id == v.record.Job}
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

// CachedSince returns the time from which the jobs of this command have results that no change has
// made stale. The farm's cache has the results of expired jobs, which only the ledger still knows. If
// the last job of the command has expired, changed has the changes since then.
func (v *Visit) CachedSince() (since int64, changed []string) {
	var jobs []*api.Job
	var last visitRecord
	for _, r := range v.ledger.Visits {
		if r.Command == v.record.Command && r.Job != v.record.Job {
			jobs, last = append(jobs, &api.Job{Id: r.Job, Created: r.Created}), r
		}
	}
	// Changes accumulate, so the jobs without any are the newest ones.
	first := sort.Search(len(jobs), func(i int) bool { return len(v.Changes(jobs[i], jobs[i].Id)) == 0 })
	if first < len(jobs) {
		return jobs[first].Created, nil
	}
	if isKept := slices.ContainsFunc(v.earlier, func(job *api.Job) bool { return job.Id == last.Job }); last.Reuses && !isKept {
		changed = v.Changes(jobs[len(jobs)-1], last.Job)
	}
	return noCachedResults, changed
}

// noCachedResults is a time after the start of all jobs.
const noCachedResults = 1 << 62

// changeFilter decides which changed files matter for the results of one job.
type changeFilter struct {
	*Visit
	stages    pipeline
	began     int64 // start of the job that has computed the results
	checked   int64 // the last time at which the results were up to date
	ended     int64 // no input has run after this time
	continues bool  // the present client continues the job, and reuses nothing of it
}

// isChange reports whether the last change of a file can have made the results stale.
func (f *changeFilter) isChange(name string, e *entry) bool {
	command := f.record.Command
	// For a job in private folders, only the paths that its runs can reach count.
	isInView := f.here || f.modules.match(name)
	isOwnOutput := f.printed[name] || (e.getsClientOutput() && slices.Contains(e.Owners, command))
	// The new output of another job counts only in a named folder that is too large to follow.
	countsAsNew := (e.Handmade && !f.continues) || patterns(f.ledger.Steps[command].Wide).match(name)
	mayBeInput := e.existedAt(f.began) || (e.exists() && countsAsNew)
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
	// The exceptions above: a named file, or a product of the command.
	case f.followed.has(name), slices.Contains(e.Readers, command), f.isOwnProduct(e):
		return false
	}
	if f.laterStages == nil {
		f.earlierStages, f.laterStages = f.ledger.stages(command)
	}
	return !f.isInputOfEarlierStage(e) && !f.isProductOfLaterStage(e)
}

// isOwnProduct reports whether the command has written the last change of a file that its programs
// have created. It also accepts the growth of a log to which several commands append, and the
// removal of a product, which Replaced handles.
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

// findRemovedOutput looks for the unnamed output that the user has removed last, and that is still
// missing. Any result from before that removal can lack it. So it returns the time from which results
// count: the start of the command's first job after the removal. If there is no such job, it returns the
// name of the output instead. The ledger cannot tell which stage of a pipeline has written a file, so the
// outputs of all stages count.
func (v *Visit) findRemovedOutput() (output string, since int64) {
	isOwn := func(r visitRecord) bool { return r.Command == v.record.Command }
	first := slices.IndexFunc(v.ledger.Visits, isOwn)
	if first < 0 {
		return "", 0
	}
	removedAt := v.ledger.Visits[first].Start
	stages := v.pipeline().all
	stages[v.record.Command] = true
	isStage := func(c commandID) bool { return stages[c] }
	isNamed := func(name string) bool {
		return slices.ContainsFunc(slices.Collect(maps.Keys(stages)), func(c commandID) bool { return v.ledger.Steps[c].Named.has(name) })
	}
	for name, e := range v.ledger.Files {
		isRemoved := !e.exists() && e.changedByUser() && e.Changed >= removedAt
		isOutput := !e.Handmade && !e.getsClientOutput() && slices.ContainsFunc(e.Owners, isStage)
		if isRemoved && isOutput && !slices.ContainsFunc(e.Followers, isStage) && !isNamed(name) && !v.ignored.match(name) {
			if e.Changed > removedAt || output == "" || name < output {
				output, removedAt = name, e.Changed
			}
		}
	}
	for _, r := range v.ledger.Visits {
		if output != "" && isOwn(r) && r.Start >= removedAt {
			return "", r.Created
		}
	}
	return output, 0
}

// ReuseSince returns the time from which the jobs of this command have results that no removed output
// has made invalid. It is 0 if all results count.
func (v *Visit) ReuseSince() int64 {
	if v == nil {
		return 0
	}
	return v.reuseSince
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

// Replaced returns a sentence if no earlier result of the command is valid, and otherwise "". That is
// so if the user has removed an unnamed output, because farm does not know whose output it was. It is
// also so if a later job has written one such file for each input, and no others: that job is the same
// work with other settings.
func (v *Visit) Replaced() string {
	if v == nil {
		return ""
	}
	if v.removedOutput != "" {
		return fmt.Sprintf("the output %.200q has been removed", v.removedOutput)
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
