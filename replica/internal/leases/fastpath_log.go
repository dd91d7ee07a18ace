package leases

import (
	"bytes"
	"slices"
	"time"

	"farm/internal/work/superstep"
	"farm/scheduler/record"
)

// A fast-path run tells the log its progress, and at last its end or its loss, in AdvanceFastPath
// commands. It has at most one command on its way, and repeats that command after an error. So
// its call outputs (what the calls have printed or returned) reach the loop history once and in
// order, and before the end. If the log is slower than the output of the calls, the next superstep
// waits.

const (
	// progressInterval is the time after which the log learns the round, the output and the values
	// of a fast-path run.
	progressInterval = 500 * time.Millisecond
	// commandCallOutputBytes is the size of the call outputs in one command, unless a single output
	// is larger.
	commandCallOutputBytes = 256 << 10
	// backlogCallOutputBytes is the size of the waiting call outputs at which the next superstep
	// must wait.
	backlogCallOutputBytes = 4 * commandCallOutputBytes
)

// unloggedProgress has the facts about a fast-path run that the log lacks.
type unloggedProgress struct {
	callOutputs     []record.FastPathOutput
	callOutputBytes int                 // a part of fastPathTable.used; includes the call outputs in command
	directMessages  uint64              // number that were delivered since the last command
	slowest         time.Duration       // longest round since the last command
	end             *record.FastPathEnd // nil until the run has ended
	lostCause       string              // reason why the run is lost, or empty

	command    *record.AdvanceFastPath // the last command, until the log has it
	isProposed bool                    // command is on its way to the log
	serial     uint64                  // serial, round and builtAt describe the last command
	round      uint64
	builtAt    time.Time
}

// isBacklogged reports whether so many call outputs wait for the log that no superstep may begin.
func (p *unloggedProgress) isBacklogged() bool { return p.callOutputBytes >= backlogCallOutputBytes }

func sizeOfCallOutput(output record.FastPathOutput) int {
	return superstep.CallOutput{Outcome: output.Outcome}.Size()
}

// keepCallOutputs keeps the call outputs of an answer for the log. The memory that was reserved for
// that answer includes them.
func (f *fastPath) keepCallOutputs(outputs []superstep.CallOutput) {
	pending := &f.unlogged
	for _, output := range outputs {
		pending.callOutputs = append(pending.callOutputs, record.FastPathOutput{
			Round:    f.place.Round,
			Position: uint64(output.Position),
			IsPart:   f.place.Superstep == 0,
			// A slice of the answer would keep all its direct messages in memory.
			Outcome: bytes.Clone(output.Outcome),
		})
		// The reserved bytes move to another counter, so the budget stays the same.
		pending.callOutputBytes += output.Size()
		f.receivedBytes -= output.Size()
	}
}

// nextCommand returns a command that the caller must propose, or nil.
func (f *fastPath) nextCommand(now time.Time) *record.AdvanceFastPath {
	pending := &f.unlogged
	if pending.isProposed || f.stage == ended {
		return nil
	}
	if pending.command == nil {
		hasProgress := f.place.Round > pending.round || len(pending.callOutputs) > 0 || pending.directMessages > 0
		isUrgent := f.stage == ending || pending.callOutputBytes >= commandCallOutputBytes
		isDue := hasProgress && now.Sub(pending.builtAt) >= progressInterval
		if !isDue && !isUrgent {
			return nil
		}
		pending.command = f.buildCommand(now)
	}
	pending.isProposed = true
	return pending.command
}

// buildCommand moves the unlogged progress into a command. The end or the loss goes only into the
// command that takes the last call outputs.
func (f *fastPath) buildCommand(now time.Time) *record.AdvanceFastPath {
	pending := &f.unlogged
	pending.serial++
	pending.round = f.place.Round
	pending.builtAt = now
	cmd := &record.AdvanceFastPath{Loop: f.Loop, FastPath: f.Number, Serial: pending.serial, Round: pending.round,
		DirectMessages: pending.directMessages, Slowest: int64(pending.slowest)}
	pending.directMessages, pending.slowest = 0, 0
	count := outputsPerCommand(pending.callOutputs)
	cmd.Notes = slices.Clone(pending.callOutputs[:count]) // Notes are the call outputs
	pending.callOutputs = slices.Delete(pending.callOutputs, 0, count)
	if len(pending.callOutputs) == 0 {
		cmd.End, cmd.Lost = pending.end, pending.lostCause
	}
	return cmd
}

// outputsPerCommand returns how many of the first call outputs fit into a command. The first output
// always fits.
func outputsPerCommand(outputs []record.FastPathOutput) int {
	size := 0
	for i, output := range outputs {
		size += sizeOfCallOutput(output)
		if size > commandCallOutputBytes && i > 0 {
			return i
		}
	}
	return len(outputs)
}

// commandReviewed receives the outcome of a command from nextCommand.
func (t *fastPathTable) commandReviewed(cmd *record.AdvanceFastPath, err error) {
	run := t.byNumber[cmd.FastPath]
	if run == nil || run.unlogged.command != cmd {
		return
	}
	run.unlogged.isProposed = false
	if err != nil {
		return // nextCommand returns the same command again
	}
	run.unlogged.command = nil
	for _, output := range cmd.Notes { // these call outputs leave the memory budget
		run.unlogged.callOutputBytes -= sizeOfCallOutput(output)
		t.used -= sizeOfCallOutput(output)
	}
	if cmd.End != nil || cmd.Lost != "" {
		run.stage = ended
	}
}
