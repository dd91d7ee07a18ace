package named

import (
	"hash/crc64"
	"io"
	"os"
	"slices"
	"syscall"
)

// entry is what a ledger knows about a file: its state at the last scan of the folder, its earlier
// contents, and the commands that use it. All times are Unix nanoseconds.
type entry struct {
	Stamp, Size int64         // time of the last change of the inode, and size; Stamp is 0 after a removal
	Sum         uint64        // hash of the content
	Past        []pastContent // the oldest first

	Seen     int64     // when the file has first appeared; 0 if it can have been there before the first look
	Handmade bool      // it has appeared while no job ran
	Maker    commandID // if it is not Handmade: hash of the programs of the job that has created it

	Printer commandID // command whose client prints its results or messages to the file
	Printed int64     // time until which that client can do so
	Log     bool      // the file gets the client's messages, its standard error

	// The last change.
	Changed int64
	Job     string    // empty if no job ran
	Command commandID // of the job or client that has made it; 0 for the user
	Grown   bool      // it has only appended
	Reset   int64     // time of the last change that can have removed what jobs have appended

	Owners    []commandID // commands that have written it
	Followers []commandID // commands that name it
	Readers   []commandID // commands for which it is an input, or a file of only some inputs
}

// pastContent is an earlier content of a file.
type pastContent struct {
	Sum   uint64
	Until int64 // when the file lost this content
}

// Special values of a hash.
const (
	unknownSum = iota // differs from all contents, also from itself
	absentSum         // the file does not exist
)

// maxPast is the number of earlier contents in an entry.
const maxPast = 8

// exists reports whether the file was there at the last scan.
func (e *entry) exists() bool { return e.Stamp != 0 }

// changedByUser reports whether the last change comes from neither a job nor a client.
func (e *entry) changedByUser() bool { return e.Command == 0 }

// getsClientOutput reports whether a client has printed its results or messages to the file.
func (e *entry) getsClientOutput() bool { return e.Printed != 0 }

// describes reports whether a file is as the entry has it. The entry can be nil.
func (e *entry) describes(info os.FileInfo) bool {
	_, stamp := identify(info)
	return e != nil && e.Stamp == stamp && e.Size == info.Size()
}

// pastSince returns the earlier contents that the file has had after a time.
func (e *entry) pastSince(at int64) []pastContent {
	if i := slices.IndexFunc(e.Past, func(p pastContent) bool { return p.Until > at }); i >= 0 {
		return e.Past[i:]
	}
	return nil
}

// existedAt reports whether the file can have existed at a time.
func (e *entry) existedAt(at int64) bool {
	past := e.pastSince(at)
	return e.Seen <= at && (len(past) == 0 || past[0].Sum != absentSum)
}

// isUnchanged reports whether the file has had its present content during the whole interval
// between two times. If the end of the interval is 0, only its start counts.
func (e *entry) isUnchanged(from, until int64) bool {
	for _, past := range e.pastSince(from) {
		if past.Sum != e.Sum || past.Sum == unknownSum {
			return false
		}
		if past.Until > until {
			return true
		}
	}
	// The file has not changed since the start, or only to the same content.
	return e.Changed <= from || len(e.pastSince(from)) > 0
}

// version is the state of a file after a change.
type version struct {
	sum         uint64
	stamp, size int64
	grown       bool
}

// change records a new version of the file, the time of the change, and the job that has made it.
// The visitRecord is zero for a change by the user.
func (e *entry) change(next version, at int64, writer visitRecord) {
	// Move the present content into the past. A new entry has none.
	if last := len(e.Past) - 1; last >= 0 && e.Past[last].Sum == e.Sum {
		e.Past[last].Until = at
	} else if e.Changed != 0 {
		e.Past = append(e.Past, pastContent{Sum: e.Sum, Until: at})
	}
	if len(e.Past) > maxPast {
		e.Past = e.Past[1:]
		e.Past[0].Sum = unknownSum // it now stands for all earlier ones too
	}
	if isRemoved := next.stamp == 0; isRemoved || next.size < e.Size {
		e.Reset = at
	}
	e.Stamp, e.Size, e.Sum, e.Grown = next.stamp, next.size, next.sum, next.grown
	e.Changed, e.Job, e.Command = at, writer.Job, writer.Command
	if writer.Command != 0 {
		e.Owners = withCommand(e.Owners, writer.Command)
	}
}

// withCommand moves or appends a command to the end of a list, and keeps the last maxCommands
// elements.
func withCommand(list []commandID, c commandID) []commandID {
	list = append(slices.DeleteFunc(list, func(other commandID) bool { return other == c }), c)
	return list[max(len(list)-maxCommands, 0):]
}

// A new time is no change if the content is the same, as after "git checkout". So each look, which
// is one scan of the folder, hashes the files that it does not know yet and the known files that
// have a new time, within these limits. For a file beyond them, a new time counts as a new content.
const (
	maxReadFile = 4 << 20  // size of a file
	maxReadNew  = 16 << 20 // bytes of the files without a hash, for each look
	maxReadOld  = 64 << 20 // bytes of the others
	openCost    = 16 << 10 // number of bytes for which the opening of a file counts
)

// contentReader hashes files within the limits of one look.
type contentReader struct {
	newBytes, oldBytes int64 // remaining
	buffer             []byte
}

func newContentReader() *contentReader {
	return &contentReader{newBytes: maxReadNew, oldBytes: maxReadOld, buffer: make([]byte, openCost)}
}

// read returns the hash of a file, and reports whether the file has only grown since its entry.
func (r *contentReader) read(name string, info os.FileInfo, old *entry) (sum uint64, grown bool) {
	isLonger := info.Size() > old.Size
	budget := &r.newBytes
	if old.Sum != unknownSum {
		budget = &r.oldBytes
	}
	if info.Size() > maxReadFile || *budget <= 0 {
		return unknownSum, isLonger
	}
	*budget -= info.Size() + openCost
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // it may have become a pipe
	if err != nil {
		return unknownSum, isLonger
	}
	defer f.Close()
	hash := crc64.New(crc64.MakeTable(crc64.ECMA))
	// The prefix keeps an empty file from getting unknownSum, which is 0. A hash has no errors.
	_, _ = io.WriteString(hash, "file")
	// Hash the old length first: if that gives the old hash, the file has only been appended to.
	prefixBytes, _ := io.CopyBuffer(hash, io.LimitReader(f, min(old.Size, info.Size())), r.buffer)
	// Without an old hash (unknownSum or absentSum), assume that the start is unchanged.
	hasOldStart := old.Sum <= absentSum || hash.Sum64() == old.Sum
	restBytes, _ := io.CopyBuffer(hash, io.LimitReader(f, info.Size()-prefixBytes), r.buffer)
	if prefixBytes+restBytes != info.Size() { // this covers the errors
		return unknownSum, isLonger
	}
	return hash.Sum64(), isLonger && hasOldStart
}
