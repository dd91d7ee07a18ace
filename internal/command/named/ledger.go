package named

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/gob"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"

	"farm/internal/base/disk"
)

const (
	// maxLedgers is the number of folders that the user's cache has a ledger and its lock for.
	maxLedgers = 256
	// maxVisits is the number of jobs in a ledger.
	maxVisits = 2000
	// maxNamingVisits is the number of the newest jobs whose steps keep step.Named.
	maxNamingVisits = 64
	// maxCommands limits each list of commands that a ledger keeps for one file: entry.Owners,
	// entry.Followers and entry.Readers.
	maxCommands = 8
)

// ledger records when the files of a folder have changed, and during which job. It learns both from
// looks, which are scans of the folder (see survey). All clients in a folder share one ledger,
// which is stored with gob in the user's cache. Its times are Unix nanoseconds.
type ledger struct {
	Files    map[string]*entry  // by path
	Listed   map[string]int64   // for each known folder: when a look has last recorded all its entries, or 0
	Visits   []visitRecord      // the oldest first
	Steps    map[commandID]step // by command line; unrelated to the steps of loops
	Complete int64              // time of the last look that has reached its end

	written os.FileInfo // of its file after the last write; can be nil
}

// commandID is a hash of a command line with its placeholders, or of its programs.
type commandID uint64

func hashCommand(text string) commandID {
	sum := sha256.Sum256([]byte(text))
	return commandID(binary.BigEndian.Uint64(sum[:]))
}

// visitRecord describes a job that has run in the folder.
type visitRecord struct {
	Job               string
	Created           int64     // tells jobs with the same ID apart
	Command, Programs commandID // hashes of its command line, and of the programs in that line
	Start, End        int64     // time in which it can have written; End is 0 until a client has seen the job again
	Resumed           int64     // last start of a client while it had inputs to run
	Checked           int64     // last start of a client, which has found its results up to date
	Accepted          []string  // the patterns of the changes that its clients have ignored
	EarlierJobs       []string  // of a stage of a pipeline
	Progress          uint64    // grows with each finished task and retry, and so shows whether it has run since
	Inputs            int
	Reuses            bool // its results stay in the farm's cache when it expires
	Open              bool // it can run inputs after End, without a client
}

// isIdle reports whether the job has reused all its results.
func (r visitRecord) isIdle() bool { return r.End == r.Start }

// ranAt reports whether the job can have written a file at a time.
func (r visitRecord) ranAt(at int64) bool { return r.Start < at && at <= r.End }

// step describes all jobs with one command line, such as one stage of a pipeline.
type step struct {
	LastJob string
	Ended   int64    // when the client of that job has left
	Wide    []string // the folders and patterns that it names, and that have too many files to follow
	// Named has the paths that it names, if that job has run on without a client. The entries of its
	// outputs then lack the command among their Followers.
	Named pathSet
}

func ledgerCache() disk.UserCache { return disk.UserCache{Name: "folders", Files: 2 * maxLedgers} }

func ledgerKey() string { return fmt.Sprintf("%x", sha256.Sum256([]byte(realPath(".")))) }

// lockLedger lets the clients of the current folder take turns.
func lockLedger() (unlock func()) {
	ledgerCache().Prune()
	f, err := os.OpenFile(ledgerCache().Path(ledgerKey()+".lock"), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return func() {}
	}
	_ = disk.AwaitLock(f, 2*surveyTime) // a stopped client must not stop the others
	return func() { _ = f.Close() }     // the lock file has no content to lose
}

// readLedger returns the ledger of the current folder, or an empty one.
func readLedger() *ledger {
	empty := func() *ledger {
		return &ledger{Files: map[string]*entry{}, Listed: map[string]int64{}, Steps: map[commandID]step{}}
	}
	l := empty()
	if gob.NewDecoder(bytes.NewReader(ledgerCache().Read(ledgerKey()))).Decode(l) != nil {
		return empty()
	}
	// A complete look has listed the top folder.
	l.Listed["."] = max(l.Listed["."], l.Complete)
	return l
}

// write stores the ledger in the user's cache. If the ledger has grown too large, it first drops
// old jobs and removed files.
func (l *ledger) write() {
	if len(l.Visits) > maxVisits {
		middle := l.Visits[maxVisits/2].Start
		l.Visits = slices.DeleteFunc(l.Visits, func(job visitRecord) bool { return job.isIdle() && job.Start < middle })
		l.Visits = l.Visits[max(len(l.Visits)-maxVisits, 0):]
		maps.DeleteFunc(l.Steps, func(_ commandID, s step) bool { return s.Ended < l.Visits[0].Start })
	}
	if len(l.Files)+len(l.Listed) > 3*maxSurveyed {
		maps.DeleteFunc(l.Files, func(_ string, e *entry) bool { return !e.exists() })
		maps.DeleteFunc(l.Listed, func(name string, _ int64) bool { return !exists(name) })
	}
	for command, s := range l.Steps {
		if recent := len(l.Visits) - maxNamingVisits; recent > 0 && s.Named != nil && s.Ended < l.Visits[recent].Start {
			s.Named = nil
			l.Steps[command] = s
		}
	}
	var data bytes.Buffer
	if gob.NewEncoder(&data).Encode(l) == nil {
		ledgerCache().Write(ledgerKey(), data.Bytes())
		l.written, _ = os.Stat(ledgerCache().Path(ledgerKey())) // the user may have no cache
	}
}

// isLatest reports whether no other client has replaced the ledger since its last write.
func (l *ledger) isLatest() bool {
	info, err := os.Stat(ledgerCache().Path(ledgerKey()))
	if err != nil || l.written == nil {
		return false
	}
	return os.SameFile(info, l.written) && info.ModTime().Equal(l.written.ModTime()) && info.Size() == l.written.Size()
}

// visit returns the record of a job, or a zero one.
func (l *ledger) visit(job string) visitRecord {
	if i := slices.IndexFunc(l.Visits, func(v visitRecord) bool { return v.Job == job }); i >= 0 {
		return l.Visits[i]
	}
	return visitRecord{}
}

// put makes a job the newest one.
func (l *ledger) put(job visitRecord) {
	l.Visits = append(slices.DeleteFunc(l.Visits, func(v visitRecord) bool { return v.Job == job.Job }), job)
}

// writer returns a job that ran at a time, or a zero record. It prefers a job with the programs
// that have created the file, and then the newest one.
func (l *ledger) writer(at int64, maker commandID) (newest visitRecord) {
	for _, job := range slices.Backward(l.Visits) {
		if !job.ranAt(at) {
			continue
		}
		switch {
		case maker == 0 || job.Programs == maker:
			return job
		case newest.Job == "":
			newest = job
		}
	}
	return newest
}

// ranAlone reports whether no other job has run at the same time as a job, so that the ledger knows
// its outputs.
func (l *ledger) ranAlone(job visitRecord) bool {
	return !slices.ContainsFunc(l.Visits, func(other visitRecord) bool {
		return other.Job != job.Job && other.Start < job.End && job.Start < other.End
	})
}

// lastListed returns the last time at which a look would have found a file, or 0.
func (l *ledger) lastListed(name string) int64 {
	for name != path.Dir(name) {
		name = path.Dir(name)
		if at, known := l.Listed[name]; known {
			return at
		}
	}
	return 0
}

// update records the changes that a look has found. guessWriter returns the writer of a file whose
// history the ledger lacks.
func (l *ledger) update(look *survey, now int64, guessWriter func(at int64) visitRecord) {
	// The recorded sizes can be out of date if a job has run after the last complete look.
	sizesMayBeStale := slices.ContainsFunc(l.Visits, func(job visitRecord) bool { return job.End > l.Complete })
	reader := newContentReader()
	for _, name := range look.order {
		info, e := look.files[name], l.Files[name]
		if e != nil && !e.describes(info) {
			if newer, err := os.Stat(name); err == nil { // another client can have looked later
				info = newer
			}
		}
		if e.describes(info) {
			if e.Sum == unknownSum {
				e.Sum, _ = reader.read(name, info, e)
			}
			continue
		}
		// The file has changed between the last listing and now. Its own time can lie outside that
		// span: the files of a moved folder keep their times, and a file server has its own clock.
		_, stamp := identify(info)
		listedAt := l.lastListed(name)
		changedAt := min(max(stamp, listedAt+1), now)
		if e == nil {
			e = &entry{Seen: changedAt}
			l.Files[name] = e
		}
		writer := l.writer(changedAt, e.Maker)
		switch {
		// The change is a client's printing of results or messages.
		case stamp <= e.Printed:
			writer = visitRecord{Command: e.Printer}
		// No look has listed the file's folder before, so the file can be of any age.
		case listedAt == 0 && e.Changed == 0:
			e.Seen = 0
			if writer.Job == "" {
				writer = guessWriter(changedAt)
			}
		}
		// The file is new, or has come back after a removal.
		if !e.exists() {
			e.Handmade = writer.Command == 0
			e.Maker = writer.Programs
		}
		sum, grown := reader.read(name, info, e)
		e.change(version{sum: sum, stamp: stamp, size: info.Size(), grown: grown}, changedAt, writer)
		if writer.Job == "" && sizesMayBeStale { // it can have grown and shrunk since the last look
			e.Reset = changedAt
		}
	}
	l.updateRemoved(look, now)
	for folder, isListed := range look.folders {
		if isListed {
			l.Listed[folder] = now
		} else if _, known := l.Listed[folder]; !known {
			l.Listed[folder] = 0
		}
	}
	if look.complete {
		l.Complete = now
	}
}

// updateRemoved records the removal of the known files that a look should have found, and has not.
func (l *ledger) updateRemoved(look *survey, now int64) {
	for name, e := range l.Files {
		if !e.exists() || look.files[name] != nil {
			continue
		}
		// The look has ended before it reached this file.
		if !look.complete && !look.folders[path.Dir(name)] && !slices.Contains(look.firstPaths, name) {
			continue
		}
		if _, err := os.Stat(name); err != nil {
			e.change(version{sum: absentSum}, now, l.writer(now, e.Maker))
		}
	}
}
