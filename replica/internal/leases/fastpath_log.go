package leases

import (
	"bytes"
	"slices"
	"time"

	"farm/internal/work/superstep"
	"farm/scheduler/record"
)

// A fast-path run has at most one command on its way, and repeats that command after an error. So
// its notes reach the loop history once and in order, and before the end. If the log is slower than
// the output of the calls, the next superstep waits.

const (
	// tellEvery is the time after which the log learns the round, the output and the values of a
	// fast-path run.
	tellEvery = 500 * time.Millisecond
	// commandNoteBytes is the size of the notes in one command, unless a single note is larger.
	commandNoteBytes = 256 << 10
	// backlogNoteBytes is the size of the waiting notes from which no superstep begins.
	backlogNoteBytes = 4 * commandNoteBytes
)

// fastPathNews has the facts about a fast-path run that the log lacks.
type fastPathNews struct {
	notes          []record.FastPathNote
	noteBytes      int // a part of fastPathTable.used; includes the notes in command
	directMessages uint64
	slowest        time.Duration
	end            *record.FastPathEnd
	lost           string

	command    *record.AdvanceFastPath // the last one, until the log has it
	isProposed bool
	serial     uint64 // of the last command, like round and toldAt
	round      uint64
	toldAt     time.Time
}

func (n *fastPathNews) isBacklogged() bool { return n.noteBytes >= backlogNoteBytes }

func sizeOfNote(n record.FastPathNote) int { return superstep.Note{Outcome: n.Outcome}.Size() }

// keepNotes keeps the notes of an answer for the log. The memory of that answer includes them.
func (p *fastPath) keepNotes(notes []superstep.Note) {
	n := &p.news
	for _, note := range notes {
		outcome := bytes.Clone(note.Outcome) // or it would keep the direct messages in memory
		n.notes = append(n.notes, record.FastPathNote{Round: p.place.Round, Position: uint64(note.Position), IsPart: p.place.Superstep == 0, Outcome: outcome})
		n.noteBytes += note.Size()
		p.receivedBytes -= note.Size()
	}
}

// nextCommand returns a command that the caller must propose, or nil.
func (p *fastPath) nextCommand(now time.Time) *record.AdvanceFastPath {
	n := &p.news
	if n.isProposed || p.stage == ended {
		return nil
	}
	if n.command == nil {
		hasNews := p.place.Round > n.round || len(n.notes) > 0 || n.directMessages > 0
		isUrgent := p.stage == ending || n.noteBytes >= commandNoteBytes
		if isDue := hasNews && now.Sub(n.toldAt) >= tellEvery; !isDue && !isUrgent {
			return nil
		}
		n.command = p.takeNews(now)
	}
	n.isProposed = true
	return n.command
}

// takeNews moves the news into a command. The end and the loss wait for the last notes.
func (p *fastPath) takeNews(now time.Time) *record.AdvanceFastPath {
	n := &p.news
	n.serial, n.round, n.toldAt = n.serial+1, p.place.Round, now
	c := &record.AdvanceFastPath{Loop: p.Loop, FastPath: p.Number, Serial: n.serial, Round: n.round, DirectMessages: n.directMessages, Slowest: int64(n.slowest)}
	n.directMessages, n.slowest = 0, 0
	count := 0
	for size := 0; count < len(n.notes); count++ {
		size += sizeOfNote(n.notes[count])
		if size > commandNoteBytes && count > 0 {
			break
		}
	}
	c.Notes = slices.Clone(n.notes[:count])
	n.notes = slices.Delete(n.notes, 0, count)
	if len(n.notes) == 0 {
		c.End, c.Lost = n.end, n.lost
	}
	return c
}

// commandReviewed receives the outcome of a command from nextCommand.
func (t *fastPathTable) commandReviewed(c *record.AdvanceFastPath, err error) {
	p := t.byNumber[c.FastPath]
	if p == nil || p.news.command != c {
		return
	}
	p.news.isProposed = false
	if err != nil {
		return
	}
	p.news.command = nil
	for _, note := range c.Notes {
		p.news.noteBytes -= sizeOfNote(note)
		t.used -= sizeOfNote(note)
	}
	if c.End != nil || c.Lost != "" {
		p.stage = ended
	}
}
