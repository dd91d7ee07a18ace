package named

import (
	"cmp"
	"context"
	"crypto/sha256"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"farm/api"
)

// printTime is the time after the end of a job in which its client can still write results and messages.
const printTime = 10 * time.Second

// ClientFiles are the paths of the files whose changes mean nothing for the results of a job.
type ClientFiles struct {
	Inputs  []string // the client reads the inputs from them
	Results []string // it writes the results to them
	Ignored []string // files and folders that the command does not read, according to the user
}

type clientFilesKey struct{}

// WithClientFiles returns a context whose jobs take no change of these files for a reason to doubt a result.
func WithClientFiles(ctx context.Context, files ClientFiles) context.Context {
	return context.WithValue(ctx, clientFilesKey{}, files)
}

// Visit is the stay of a job in the current folder. It keeps the ledger of that folder. A nil Visit knows and records nothing.
type Visit struct {
	ledger   *ledger
	record   visitRecord
	limit    time.Duration   // of a look
	root     string          // real path of the folder
	appended []string        // files to which all inputs append; they can lie outside the folder
	ignored  []string        // see ClientFiles
	followed map[string]bool // paths whose change makes an input run again; true if the files below count too
	printed  map[string]bool // files that get the results
	messages map[string]bool // the file that gets standard error
	complete bool            // the first look has reached its end
}

// Arrive looks through the current folder before a job runs. find returns the record of another job, or nil.
//
// A job in private folders gets a Visit only if it appends to a file, or if its context has ClientFiles and the folder has
// a ledger: the job can then be a step between jobs that run here.
func Arrive(ctx context.Context, job Job, find func(id string) *api.Job) *Visit {
	files, hasFiles := ctx.Value(clientFilesKey{}).(ClientFiles)
	appended := NewFinder(job).appendedByAll()
	mayBeStep := hasFiles && exists(ledgerCache().Path(ledgerKey()))
	if !job.Here && !mayBeStep && len(appended) == 0 {
		return nil
	}
	sum := sha256.New()
	_, _ = io.WriteString(sum, job.Line) // a hash has no errors
	v := &Visit{limit: glanceTime, root: realPath("."), followed: map[string]bool{}, printed: map[string]bool{}, messages: map[string]bool{}}
	if job.Here && (job.Reuse || find(job.ID) != nil) {
		v.limit = surveyTime
	}
	for _, name := range appended {
		v.appended = append(v.appended, v.key(name))
	}
	for _, name := range files.Results {
		v.printed[v.key(name)] = true
	}
	for _, name := range files.Ignored {
		v.ignored = append(v.ignored, v.key(name))
	}
	v.Follow(files.Inputs...)

	defer lockLedger()()
	s := takeSurvey(ctx, v.limit, v.appended)
	v.ledger, v.complete = readLedger(), s.complete
	addStream(s, os.Stdin, v.followed)
	addStream(s, os.Stdout, v.printed)
	addStream(s, os.Stderr, v.messages)
	v.record = visitRecord{Job: job.ID, Command: commandID(short(sum)), Start: time.Now().UnixNano(), Open: true}
	v.catchUp(s, find)
	v.ledger.write()
	return v
}

// addStream adds the path of a redirected stream to a set.
func addStream(s *survey, stream *os.File, set map[string]bool) {
	own, err := stream.Stat()
	if err != nil {
		return
	}
	for name, info := range s.files {
		if os.SameFile(own, info) {
			set[name] = true
		}
	}
}

// catchUp records the changes since the last look. They belong to the user, or to a job that has gone on without a client.
func (v *Visit) catchUp(s *survey, find func(id string) *api.Job) {
	l, now := v.ledger, v.record.Start
	var lastEnd int64
	for i := range l.Visits {
		other := &l.Visits[i]
		if !other.Open {
			continue
		}
		job := find(other.Job)
		if job.GetCreated() != other.Created {
			other.Open = false
			continue
		}
		isRunning := job.Succeeded+job.Failed < job.Total && job.Attendance != "held"
		if isRunning || other.End == 0 || other.Progress != progressOf(job) {
			other.End, other.Inputs = cmp.Or(job.Finished, now), int(job.Inputs)
			lastEnd = max(lastEnd, other.End)
		}
		other.Progress, other.Open = progressOf(job), job.State != "succeeded"
	}
	v.expectPrinting(now)
	l.update(s, now)
	if lastEnd != 0 && s.complete { // an output of such a job can be gone before any look has seen it
		for _, folder := range s.emptiedSince(lastEnd) {
			l.Files[folder+"/"] = &entry{Changed: l.Complete}
		}
	}
}

// progressOf returns a number that grows when a task of a job ends, and when the job is retried.
func progressOf(job *api.Job) uint64 { return job.Retries<<40 + job.Succeeded + job.Failed }

// expectPrinting keeps the client's own writing from counting as a change by the user.
func (v *Visit) expectPrinting(now int64) {
	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(v.printed)), maps.Keys(v.messages)) {
		if e := v.ledger.Files[name]; e == nil || e.Printed == 0 {
			v.ledger.Files[name] = &entry{Seen: now, Born: now}
		}
		v.ledger.Files[name].Printed = now + int64(printTime)
	}
}

// Begin records that the job exists, and can write from now on. A continued job keeps its first start.
func (v *Visit) Begin(job *api.Job) {
	if v == nil {
		return
	}
	defer lockLedger()()
	v.reread()
	v.record.Created = job.Created
	if earlier := v.ledger.visit(job.Id); earlier.Created == job.Created {
		v.record.Start = earlier.Start
	}
	v.ledger.put(v.record)
	v.ledger.write()
}

// reread takes over what other jobs have recorded meanwhile, unless the user has no cache.
func (v *Visit) reread() {
	if newer := readLedger(); len(newer.Visits) > 0 {
		v.ledger = newer
	}
}

// Follow records files and whole folders whose change makes an input run again.
func (v *Visit) Follow(paths ...string) {
	for _, name := range paths {
		if v != nil && len(v.followed) < maxUses {
			v.followed[v.key(name)] = true
		}
	}
}

// followFiles is like Follow for a name that does not stand for a whole folder, and for the files that it matches.
func (v *Visit) followFiles(name string, matches map[string]uint64) {
	if v == nil || len(v.followed) >= maxUses {
		return
	}
	name = v.key(name)
	if !v.followed[name] {
		v.followed[name] = false
	}
	for match := range matches {
		v.Follow(match)
	}
}

// key returns the path under which the ledger has a file.
func (v *Visit) key(name string) string {
	if filepath.IsLocal(name) {
		return filepath.Clean(name)
	}
	if !filepath.IsAbs(name) {
		name = filepath.Join(v.root, name)
	}
	for _, root := range []string{v.root, os.Getenv("PWD")} {
		if rest, ok := strings.CutPrefix(name, root+"/"); ok && root != "" {
			return filepath.Clean(rest)
		}
	}
	return name
}

// follows reports whether the job follows a file, or a folder above it.
func (v *Visit) follows(name string) bool {
	if _, isNamed := v.followed[name]; isNamed {
		return true
	}
	for ; !v.followed[name]; name = filepath.Dir(name) {
		if name == filepath.Dir(name) {
			return false
		}
	}
	return true
}

// ignores reports whether the user has declared that a file, or a folder above it, does not matter.
func (v *Visit) ignores(name string) bool {
	return slices.ContainsFunc(v.ignored, func(ignored string) bool {
		return ignored == "." || ignored == v.root || strings.HasPrefix(name+"/", ignored+"/")
	})
}

// Leave records what the job has written. origins has the jobs that have computed the results which this one has taken over,
// each with the time of its end, or 0 if that is unknown. Leave returns sentences about the changes since these jobs.
func (v *Visit) Leave(ctx context.Context, job *api.Job, origins map[string]int64) (doubts []string) {
	defer lockLedger()()
	computes := job.Total > job.Reused
	s := &survey{}
	if computes || job.Spec.GetKeepFiles() {
		s = takeSurvey(ctx, v.limit, v.appended)
	}
	v.reread()
	now := time.Now().UnixNano()
	v.record.End, v.record.Inputs = now, int(job.Inputs)
	v.record.Progress, v.record.Open = progressOf(job), job.State != "succeeded"
	v.ledger.put(v.record)
	v.expectPrinting(now)
	v.ledger.update(s, now)
	newestOutput := v.markFiles()

	own := v.ledger.Steps[v.record.Command]
	own.LastJob = job.Id
	if own.Rank == 0 {
		own.Rank = min(v.record.Start, cmp.Or(newestOutput, v.record.Start))
	}
	if len(origins) > 0 {
		doubts = v.Doubts(origins)
		own.Told = now
	}
	if computes {
		own.Computed = now
		for name := range v.printed { // the results are new
			if e := v.ledger.Files[name]; e.Size > 0 {
				e.Changed, e.Job, e.Command = now, job.Id, v.record.Command
			}
		}
	} else {
		v.ledger.forget(job.Id)
	}
	v.ledger.Steps[v.record.Command] = own
	v.ledger.write()
	return doubts
}

// markFiles records which files the job follows. It returns the latest Born among the outputs of the job, or 0.
func (v *Visit) markFiles() (newestOutput int64) {
	for name, e := range v.ledger.Files {
		if v.follows(name) {
			e.Followers, e.Owners = with(e.Followers, v.record.Command), without(e.Owners, v.record.Command)
		}
		if e.Job == v.record.Job {
			newestOutput = max(newestOutput, e.Born)
		}
	}
	return newestOutput
}
