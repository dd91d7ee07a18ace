package named

import (
	"bytes"
	"crypto/sha256"
	"encoding/gob"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"farm/internal/base/sys/filelock"
	"farm/internal/base/sys/usercache"
)

const (
	// maxLedgers is the number of folders that the user's cache has a ledger and its lock for.
	maxLedgers = 256
	// maxVisits is the number of jobs in a ledger.
	maxVisits = 2000
	// maxCommands is the number of owners, and of followers, that a ledger keeps for one file.
	maxCommands = 8
)

// ledger records when the files of a folder have changed, and during which job. Its times are Unix nanoseconds.
type ledger struct {
	Files    map[string]*entry // by path
	Visits   []visitRecord     // the jobs that have run inputs, the oldest first
	Steps    map[commandID]step
	Complete int64 // time of the last look that has reached its end
}

// commandID is a hash of a command line with its placeholders.
type commandID uint64

// entry describes a file and its last change.
type entry struct {
	Stamp, Size int64 // time of the last change of the inode, and size; Stamp is 0 after a removal
	Seen        int64 // when the file has appeared
	Born        int64 // when a job has first written it
	Handmade    bool  // it has appeared while no job ran
	Printed     int64 // time until which a client can write its results or messages there

	Changed int64
	Job     string    // empty if no job ran
	Command commandID // of that job
	Grown   bool      // the change has made the file longer
	Reset   int64     // time of the last change that can have removed what jobs have appended

	Owners    []commandID // commands that have written it without naming it
	Followers []commandID // commands that name it
}

// visitRecord describes a job.
type visitRecord struct {
	Job        string
	Created    int64 // tells jobs with the same ID apart
	Command    commandID
	Start, End int64  // time in which it can have written; End is 0 until a client has seen the job again
	Progress   uint64 // see progressOf
	Inputs     int
	Open       bool // it can run inputs after End, without a client
}

// step describes all jobs with one command line, as a step of a pipeline.
type step struct {
	Rank     int64  // when it, or an earlier form with the same outputs, has first run
	Computed int64  // end of its last job that has run inputs
	Told     int64  // end of its last job that has taken over results
	LastJob  string // its last job, even if that has run nothing
}

func ledgerCache() usercache.Folder { return usercache.Folder{Name: "folders", Files: 2 * maxLedgers} }

func ledgerKey() string { return fmt.Sprintf("%x", sha256.Sum256([]byte(realPath(".")))) }

// lockLedger lets the clients of the current folder take turns, so that none replaces a newer look with its own.
func lockLedger() (unlock func()) {
	ledgerCache().Prune()
	f, err := os.OpenFile(ledgerCache().Path(ledgerKey()+".lock"), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return func() {}
	}
	_ = filelock.Await(f, 2*surveyTime) // a stopped client must not stop the others
	return func() { _ = f.Close() }     // it has no content
}

// readLedger returns the ledger of the current folder, or an empty one.
func readLedger() *ledger {
	empty := func() *ledger { return &ledger{Files: map[string]*entry{}, Steps: map[commandID]step{}} }
	l := empty()
	if gob.NewDecoder(bytes.NewReader(ledgerCache().Read(ledgerKey()))).Decode(l) != nil {
		return empty()
	}
	return l
}

func (l *ledger) write() {
	if len(l.Visits) > maxVisits {
		l.Visits = l.Visits[len(l.Visits)-maxVisits:]
		maps.DeleteFunc(l.Steps, func(_ commandID, s step) bool { return max(s.Computed, s.Told) < l.Visits[0].Start })
	}
	if len(l.Files) > 2*maxSurveyed {
		maps.DeleteFunc(l.Files, func(name string, _ *entry) bool { return !exists(name) })
	}
	var data bytes.Buffer
	if gob.NewEncoder(&data).Encode(l) == nil {
		ledgerCache().Write(ledgerKey(), data.Bytes())
	}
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
	l.forget(job.Job)
	l.Visits = append(l.Visits, job)
}

func (l *ledger) forget(job string) {
	l.Visits = slices.DeleteFunc(l.Visits, func(v visitRecord) bool { return v.Job == job })
}

// writer returns the newest job that ran at a time, or a zero record.
func (l *ledger) writer(at int64) visitRecord {
	for _, job := range slices.Backward(l.Visits) {
		if job.Start < at && at <= job.End {
			return job
		}
	}
	return visitRecord{}
}

// ranAlone reports whether no other job has run at the same time as a job, so that the ledger knows its outputs.
func (l *ledger) ranAlone(job visitRecord) bool {
	return !slices.ContainsFunc(l.Visits, func(other visitRecord) bool {
		return other.Job != job.Job && other.Start < job.End && job.Start < other.End
	})
}

// update records the changes that a look has found.
func (l *ledger) update(s *survey, now int64) {
	hasOldSizes := slices.ContainsFunc(l.Visits, func(job visitRecord) bool { return job.End > l.Complete })
	for name, info := range s.files {
		_, stamp := identify(info)
		e := l.Files[name]
		if e.describes(info) || info.IsDir() {
			continue
		}
		if e != nil && stamp <= e.Printed {
			e.Stamp, e.Size = stamp, info.Size()
			continue
		}
		// The files of a moved folder keep their times, and a file server has a clock of its own.
		at := min(max(stamp, l.Complete+1), now)
		by := l.writer(at)
		if e == nil {
			e = &entry{Seen: at, Handmade: by.Job == ""}
			l.Files[name] = e
		}
		e.change(stamp, info.Size(), at, by)
		if by.Job == "" && hasOldSizes { // it can have grown and shrunk since the last look
			e.Reset = at
		}
	}
	for name, e := range l.Files {
		isSought := s.complete || slices.Contains(s.asked, name)
		if !isSought || e.Stamp == 0 || e.Printed != 0 || s.files[name] != nil {
			continue
		}
		if (s.complete && filepath.IsLocal(name)) || !exists(name) {
			e.change(0, 0, now, l.writer(now))
		}
	}
	if s.complete {
		l.Complete = now
	}
}

// describes reports whether a file is as the entry has it. The entry can be nil.
func (e *entry) describes(info os.FileInfo) bool {
	_, stamp := identify(info)
	return e != nil && e.Stamp == stamp && e.Size == info.Size()
}

func (e *entry) change(stamp, size, at int64, by visitRecord) {
	if stamp == 0 || size < e.Size {
		e.Reset = at
	}
	e.Grown = size > e.Size
	e.Stamp, e.Size = stamp, size
	e.Changed, e.Job, e.Command = at, by.Job, by.Command
	if by.Job == "" {
		return
	}
	e.Owners = with(e.Owners, by.Command)
	if e.Born == 0 {
		e.Born = at
	}
}

// with returns a list that ends with a command, and has at most maxCommands elements.
func with(list []commandID, c commandID) []commandID {
	list = append(without(list, c), c)
	return list[max(len(list)-maxCommands, 0):]
}

func without(list []commandID, c commandID) []commandID {
	return slices.DeleteFunc(list, func(other commandID) bool { return other == c })
}
