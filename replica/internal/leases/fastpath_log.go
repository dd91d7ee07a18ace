package leases

import (
	"bytes"
	"slices"
	"time"

	"farm/internal/work/superstep"
	"farm/scheduler/record"
)

// A fast-path run has at most one command on its way, and repeats that command after an error. So
// its call outputs (what the calls have printed or returned) reach the loop history once and in
// order, and before the end. If the log is slower than the output of the calls, the next superstep
// waits.

const (
	// tellEvery is the time after which the log learns the round, the output and the values of a
	// fast-path run.
	tellEvery = 500 * time.Millisecond
	// commandCallOutputBytes is the size of the call outputs in one command, unless a single output
	// is larger.
	commandCallOutputBytes = 256 << 10
	// backlogCallOutputBytes is the size of the waiting call outputs at which the next superstep
	// must wait.
	backlogCallOutputBytes = 4 * commandCallOutputBytes
)

// fastPathNews has the facts about a fast-path run that the log lacks.
type fastPathNews struct {
	callOutputs     []record.FastPathOutput
	callOutputBytes int                 // a part of fastPathTable.used; includes the call outputs in command
	directMessages  uint64              // number that were delivered since the last command
	slowest         time.Duration       // longest round since the last command
	end             *record.FastPathEnd // nil until the run has ended
	lost            string              // reason why the run is lost, or empty

	command    *record.AdvanceFastPath // the last one, until the log has it
	isProposed bool
	serial     uint64 // serial, round and toldAt describe the last command
	round      uint64
	toldAt     time.Time
}

func (n *fastPathNews) isBacklogged() bool { return n.callOutputBytes >= backlogCallOutputBytes }

func sizeOfCallOutput(n record.FastPathOutput) int {
	return superstep.CallOutput{Outcome: n.Outcome}.Size()
}

// keepCallOutputs keeps the call outputs of an answer for the log. The memory of that answer
// includes them.
func (p *fastPath) keepCallOutputs(outputs []superstep.CallOutput) {
	n := &p.news
	for _, output := range outputs {
		// A slice of the answer would keep all its direct messages in memory.
		outcome := bytes.Clone(output.Outcome)
		n.callOutputs = append(n.callOutputs, record.FastPathOutput{Round: p.place.Round, Position: uint64(output.Position), IsPart: p.place.Superstep == 0, Outcome: outcome})
		n.callOutputBytes += output.Size()
		p.receivedBytes -= output.Size() // the bytes move to callOutputBytes, so the budget stays the same
	}
}

// nextCommand returns a command that the caller must propose, or nil.
func (p *fastPath) nextCommand(now time.Time) *record.AdvanceFastPath {
	n := &p.news
	if n.isProposed || p.stage == ended {
		return nil
	}
	if n.command == nil {
		hasNews := p.place.Round > n.round || len(n.callOutputs) > 0 || n.directMessages > 0
		isUrgent := p.stage == ending || n.callOutputBytes >= commandCallOutputBytes
		if isDue := hasNews && now.Sub(n.toldAt) >= tellEvery; !isDue && !isUrgent {
			return nil
		}
		n.command = p.takeNews(now)
	}
	n.isProposed = true
	return n.command
}

// takeNews moves the news into a command. The end and the loss wait for the last call outputs.
func (p *fastPath) takeNews(now time.Time) *record.AdvanceFastPath {
	n := &p.news
	n.serial, n.round, n.toldAt = n.serial+1, p.place.Round, now
	c := &record.AdvanceFastPath{Loop: p.Loop, FastPath: p.Number, Serial: n.serial, Round: n.round, DirectMessages: n.directMessages, Slowest: int64(n.slowest)}
	n.directMessages, n.slowest = 0, 0
	count := 0
	for size := 0; count < len(n.callOutputs); count++ {
		size += sizeOfCallOutput(n.callOutputs[count])
		if size > commandCallOutputBytes && count > 0 {
			break
		}
	}
	c.Notes = slices.Clone(n.callOutputs[:count]) // Notes are the call outputs
	n.callOutputs = slices.Delete(n.callOutputs, 0, count)
	if len(n.callOutputs) == 0 {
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
	for _, output := range c.Notes {
		p.news.callOutputBytes -= sizeOfCallOutput(output)
		t.used -= sizeOfCallOutput(output)
	}
	if c.End != nil || c.Lost != "" {
		p.stage = ended
	}
}
