package named

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"farm/internal/api"
	"farm/internal/command/shell"
)

// A Visit is the client's bookkeeping for one job with commands. Arrive scans the current folder
// and enters the changes since the last job into the ledger. While the client describes the inputs,
// the Follow methods collect the files that the job names. Begin enters the job itself, and Leave
// scans again to find what the job has written. changes.go draws the conclusions from the ledger.
// Such a scan is also called a look, and has the type survey.

// printTime is the time after the end of a job in which its client can still write results and
// messages.
const printTime = 10 * time.Second

// ClientFiles are the paths of the files whose changes mean nothing for the results of a job.
type ClientFiles struct {
	Inputs  []string // the client reads the inputs from them
	Results []string // it writes the results to them
}

type clientFilesKey struct{}

// WithClientFiles returns a context whose jobs take no change of these files for a reason to doubt
// a result.
func WithClientFiles(ctx context.Context, files ClientFiles) context.Context {
	return context.WithValue(ctx, clientFilesKey{}, files)
}

type retryKey struct{}

// WithCheckedRetries returns a context whose retries of jobs in the current folder stop at a
// changed file, unless it matches a pattern.
func WithCheckedRetries(ctx context.Context, ignored []string) context.Context {
	return context.WithValue(ctx, retryKey{}, ignored)
}

// CheckedRetries returns the patterns of WithCheckedRetries, and whether a context is from there.
func CheckedRetries(ctx context.Context) (ignored []string, checks bool) {
	ignored, checks = ctx.Value(retryKey{}).([]string)
	return ignored, checks
}

// Visit tracks one job in the current folder, from Arrive through Begin to Leave, and updates the
// ledger of that folder. A nil Visit knows and records nothing, but Leave, Knows and the Record
// methods need a Visit that is not nil.
type Visit struct {
	ledger  *ledger
	record  visitRecord
	here    bool       // the commands run in this folder
	glance  bool       // no result depends on the scans, so they can end early
	earlier []*api.Job // the jobs whose results this one can reuse or continue
	root    string     // real path of the folder

	appended []string // files to which all inputs append; they can lie outside the folder
	modules  patterns // what the runs can reach besides the folder of a job with Here; see modulesOf
	ignored  patterns // files whose changes the user accepts
	wide     patterns // named folders and patterns with too many files to follow

	followed      pathSet // paths whose change makes an input run again
	inputs        pathSet // followed paths that are inputs, or that only some inputs name
	inUse         pathSet // named files for which a continued job cannot run its inputs again
	declaredInUse pathSet // the declared ones among them
	printed       pathSet // files that get the results or messages of the client
	logs          pathSet // those that get the messages

	removedOutput string // the results of findRemovedOutput
	reuseSince    int64

	earlierStages, laterStages map[commandID]bool // nil until Changes needs them
}

// Arrive looks through the current folder before a job runs. findJob returns the record of another
// job, or nil.
//
// A job in private folders gets a Visit only if it appends to a file or has modules, or if its
// context has ClientFiles and the folder has a ledger: the job can then be a step between jobs that
// run here.
func Arrive(ctx context.Context, job Job, findJob func(id string) *api.Job) *Visit {
	files, hasFiles := ctx.Value(clientFilesKey{}).(ClientFiles)
	words := shell.ReadWords(job.Line, variablesOf(job))
	appended, modules := NewFinder(job).appendedByAll(), modulesOf(job, words)
	mayBeBetweenJobs := hasFiles && exists(ledgerCache().Path(ledgerKey()))
	if !job.Here && !mayBeBetweenJobs && len(appended)+len(modules) == 0 {
		return nil
	}
	usesEarlierResults := job.Reuse || len(job.Earlier) > 0
	v := &Visit{
		here: job.Here, earlier: job.Earlier, root: realPath("."),
		followed: pathSet{}, inputs: pathSet{},
		inUse: pathSet{}, declaredInUse: pathSet{}, printed: pathSet{}, logs: pathSet{},
	}
	v.appended, v.ignored, v.modules = v.keys(appended), v.keys(job.Ignored), v.keys(modules)
	if job.Here { // the look finds the modules inside the folder anyway
		v.modules = slices.DeleteFunc(v.modules, filepath.IsLocal)
	}
	if !job.Here { // these scripts travel, so the farm compares their contents
		v.Follow(slices.DeleteFunc(scriptsIn(words), path.IsAbs)...)
	}
	watchesFolder := job.Here || slices.ContainsFunc(v.modules, filepath.IsLocal)
	v.glance = !watchesFolder || !usesEarlierResults

	thorough := watchesFolder && len(job.Earlier) > 0
	look := v.survey(ctx, thorough)
	v.recordClientFiles(files, look)

	defer lockLedger()()
	v.ledger = readLedger()
	now := time.Now().UnixNano()
	v.record = visitRecord{Job: job.ID, Command: hashCommand(job.Line), Programs: programsIn(words), Start: now, Resumed: now, Checked: now, Open: true}
	v.record.EarlierJobs, v.record.Reuses = job.Follows, job.Reuse
	if job.IsRetry {
		earlier := v.ledger.visit(job.ID)
		v.record.Command, v.record.Programs, v.record.EarlierJobs = earlier.Command, earlier.Programs, earlier.EarlierJobs
	}
	v.refreshOpenJobs(findJob)
	v.update(look, now)
	if job.Here {
		v.removedOutput, v.reuseSince = v.findRemovedOutput()
	}
	v.ledger.write()
	return v
}

// recordClientFiles records the files from which the client reads its inputs, and those to which it
// prints, also through its standard streams.
func (v *Visit) recordClientFiles(files ClientFiles, look *survey) {
	v.FollowInputs(slices.Concat(files.Inputs, look.pathsOf(os.Stdin))...)
	logs := slices.Concat(look.pathsOf(os.Stderr), v.keys(pipedFiles(os.Stderr)))
	for _, name := range slices.Concat(v.keys(files.Results), look.pathsOf(os.Stdout), v.keys(pipedFiles(os.Stdout)), logs) {
		if !isOfSystem(name) {
			v.printed[name] = true
			v.logs[name] = slices.Contains(logs, name)
		}
	}
}

// survey looks through the folder. A thorough look reaches each file, however long that takes.
func (v *Visit) survey(ctx context.Context, thorough bool) *survey {
	s := &survey{firstPaths: slices.Clone(v.appended), skipped: v.ignored, glance: v.glance}
	for _, pattern := range v.modules {
		found, _ := filepath.Glob(path.Join(escape.Replace(path.Dir(pattern)), path.Base(pattern))) // an odd extension matches nothing
		s.firstPaths = append(s.firstPaths, found...)
	}
	if thorough {
		oldest := slices.MinFunc(v.earlier, func(a, b *api.Job) int { return cmp.Compare(a.Created, b.Created) })
		s.isRecent = func(stamp int64) bool { return stamp > oldest.Created && !v.hasRunAt(stamp) }
	}
	s.take(ctx)
	return s
}

// hasRunAt reports whether one of the earlier jobs ran at a time, by the records of the farm. A
// job that has reused all its results has run nothing.
func (v *Visit) hasRunAt(at int64) bool {
	return slices.ContainsFunc(v.earlier, func(job *api.Job) bool {
		return job.Total > job.Reused && job.Created <= at && at <= cmp.Or(job.Finished, at)
	})
}

// update adds a look to the ledger. The client's own writing does not count as a change by the
// user.
func (v *Visit) update(s *survey, now int64) {
	for name := range v.printed {
		e := v.ledger.Files[name]
		if e == nil {
			e = &entry{Seen: now}
			v.ledger.Files[name] = e
		}
		e.Printer, e.Printed = v.record.Command, now+int64(printTime)
		e.Log = v.logs[name]
		e.Handmade = false
		e.Owners = withCommand(e.Owners, v.record.Command)
	}
	// A file without a history counts as this command's if an earlier job ran when it changed.
	v.ledger.update(s, now, func(at int64) visitRecord {
		if v.hasRunAt(at) {
			return visitRecord{Command: v.record.Command, Programs: v.record.Programs}
		}
		return visitRecord{}
	})
	for _, pattern := range v.modules {
		if path.IsAbs(pattern) {
			v.ledger.Listed[path.Dir(pattern)] = now
		}
	}
}

// refreshOpenJobs brings the open jobs in the ledger up to date from the farm's records, because
// they can have run on without a client, or with another one.
func (v *Visit) refreshOpenJobs(findJob func(id string) *api.Job) {
	for i := range v.ledger.Visits {
		record := &v.ledger.Visits[i]
		if !record.Open {
			continue
		}
		job := findJob(record.Job)
		// The farm no longer has the job, or another job has taken its ID.
		if job.GetCreated() != record.Created {
			record.Open = false
			continue
		}
		// A "held" job starts no tasks.
		isRunning := job.Succeeded+job.Failed < job.Total && job.Attendance != "held"
		if isRunning || record.End == 0 || record.Progress != progressOf(job) {
			record.End = cmp.Or(job.Finished, v.record.Start) // an unfinished job can have written until now
			record.Inputs = int(job.Inputs)
		}
		record.Progress = progressOf(job)
		record.Open = job.State != "succeeded"
	}
}

// progressOf returns a number that grows when a task of a job ends, and when the job is retried.
// The retries are in the high bits, so they outweigh the counts of tasks.
func progressOf(job *api.Job) uint64 { return job.Retries<<40 + job.Succeeded + job.Failed }

// Begin records that the job exists, and can write from now on. A continued job keeps its first
// start.
func (v *Visit) Begin(job *api.Job) {
	if v == nil {
		return
	}
	defer lockLedger()()
	v.reread()
	v.record.Created, v.record.Accepted = job.Created, v.ignored
	if earlier := v.ledger.visit(job.Id); earlier.Created == job.Created {
		v.record.Start = earlier.Start
		v.record.Accepted = slices.Compact(slices.Sorted(slices.Values(slices.Concat(earlier.Accepted, v.ignored))))
		if job.State == "succeeded" {
			v.record.Resumed = earlier.Resumed
		}
	}
	v.ledger.put(v.record)
	v.markFiles()
	v.ledger.write()
}

// reread reads the ledger again if another client has written it. It keeps the ledger in memory if
// the stored one has no jobs, as for a user without a cache folder.
func (v *Visit) reread() {
	if v.ledger.isLatest() {
		return
	}
	if newer := readLedger(); len(newer.Visits) > 0 {
		v.ledger = newer
	}
}

// Follow records files and whole folders whose change makes an input run again.
func (v *Visit) Follow(paths ...string) {
	const withFilesBelow, isInput = true, false
	for _, name := range paths {
		v.follow(name, withFilesBelow, isInput)
	}
}

// FollowInputs is like Follow for the files that hold the inputs, or belong to only some of them.
func (v *Visit) FollowInputs(paths ...string) {
	const withFilesBelow, isInput = true, true
	for _, name := range paths {
		v.follow(name, withFilesBelow, isInput)
	}
}

func (v *Visit) follow(name string, withFilesBelow, isInput bool) {
	if v == nil {
		return
	}
	name = v.key(name)
	v.followed.add(name, withFilesBelow)
	if isInput {
		v.inputs.add(name, withFilesBelow)
	}
}

// followWide records a folder or pattern with too many files. The current folder does not count,
// because it also gets the logs.
func (v *Visit) followWide(name string) {
	name = v.key(name)
	if name != "." && len(v.wide) < MaxNames && !slices.Contains(v.wide, name) {
		v.wide = append(v.wide, name)
	}
}

func (v *Visit) keys(names []string) (keys []string) {
	for _, name := range names {
		keys = append(keys, v.key(name))
	}
	return keys
}

// key returns the path under which the ledger has a file: relative for a file in the folder, and
// absolute otherwise.
func (v *Visit) key(name string) string {
	if filepath.IsLocal(name) {
		return filepath.Clean(name)
	}
	if !filepath.IsAbs(name) {
		name = filepath.Join(v.root, name)
	}
	for _, root := range []string{v.root, os.Getenv("PWD")} {
		if rest, ok := strings.CutPrefix(name+"/", root+"/"); ok && root != "" {
			return filepath.Clean(rest)
		}
	}
	return filepath.Clean(name)
}

// Leave records what the job has written. tookResults means that it has reused or kept results.
// Leave returns a sentence if the user had removed an output, and otherwise "".
func (v *Visit) Leave(ctx context.Context, job *api.Job, tookResults bool) (note string) {
	hasComputed := job.Total > job.Reused
	look := &survey{}
	if hasComputed || job.Spec.GetKeepFiles() {
		const thorough = false // this scan only serves later jobs
		look = v.survey(ctx, thorough)
	}
	defer lockLedger()()
	v.reread()
	now := time.Now().UnixNano()
	if latest := v.ledger.visit(job.Id); latest.Checked > v.record.Checked { // another client has continued the job
		v.record = latest
	}
	v.record.End, v.record.Inputs = now, int(job.Inputs)
	v.record.Progress = progressOf(job)
	v.record.Open = job.State != "succeeded"
	v.ledger.put(v.record)
	v.update(look, now)
	v.markFiles()
	// The job has reused all its results. End == Start marks it as idle: it has written nothing.
	if !hasComputed && !v.record.Open {
		v.record.End = v.record.Start
		v.ledger.put(v.record)
	}
	switch {
	case v.removedOutput != "" && tookResults:
		note = fmt.Sprintf("the job continues without its removed output %.200q; a new job makes that file again", v.removedOutput)
	case v.removedOutput != "" && v.record.Reuses:
		note = fmt.Sprintf("all inputs run again, because the output %.200q was removed, and the command line does not tell whose it was; "+
			"if you do not need such files, name them with --ignore-changes", v.removedOutput)
	}
	last := step{LastJob: job.Id, Ended: now, Wide: v.wide}
	if v.record.Open {
		last.Named = v.followed
	}
	v.ledger.Steps[v.record.Command] = last
	v.ledger.write()
	return note
}

// markFiles records which files the job follows.
func (v *Visit) markFiles() {
	for name, e := range v.ledger.Files {
		if v.followed.has(name) {
			e.Followers = withCommand(e.Followers, v.record.Command)
		}
		if v.inputs.has(name) {
			e.Readers = withCommand(e.Readers, v.record.Command)
		}
	}
}
