package scheduler

import (
	"strings"

	"farm/internal/base/wire"
)

// Any loss drops a whole stretch, so nothing within a stretch must last, and its rounds need no log. From
// the level sprintedRounds on, they run as a sprint: the leader passes the waves on in memory (package
// leases), and the workers make the calls. The state sees two rounds of tasks, and neither runs code:
//
//	opening    one task for each member places and loads it, and is the pattern of its calls
//	sprinting  the loop has no task; AdvanceSprint brings output, values and the number of the round
//	reporting  the parts of the last round report what their members have done in that round: a value,
//	           files, a vote, a failure, and the messages that are not delivered yet
//
// So a sprint has a single way out, and the rules of the log deal with everything unusual. Suppose that
// c3 sends a message with a priority in the second wave of round 40. The leader ends the sprint with that
// wave. The parts of round 40 then submit all messages of the wave, and the log delivers them in the
// usual order. Round 41 can open the next sprint, on the same drafts.
//
//	steps_sprint_open.go     which loops sprint
//	steps_sprint_advance.go  the command of the leader
//	steps_sprint_query.go    what the leader reads

// sprintPhase is a state in the list above.
type sprintPhase uint64

const (
	noSprint sprintPhase = iota
	openingSprint
	sprinting
	reportingSprint
)

// Limits of the messages that the part of a sprint's last round reports. They stem from many calls, so
// the limits of one task would be too low. Package wave has the same numbers for the workers.
const (
	maxUndelivered      = 20_000
	maxUndeliveredBytes = 4 << 20
)

// sprint has the stored facts about the sprint of a loop. It is zero while there is none.
type sprint struct {
	phase  sprintPhase
	number uint64 // no other sprint of the farm has it
	first  uint64 // round
	told   uint64 // accepted commands of the leader

	// These fields are as in SprintEnd.
	wave    uint64
	unheard []string
}

func (p *sprint) append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, uint64(p.phase)), p.number), p.first)
	b = wire.AppendUint(wire.AppendUint(b, p.told), p.wave)
	return appendStrings(b, p.unheard)
}

func readSprint(r *wire.Reader) sprint {
	return sprint{phase: sprintPhase(r.Uint()), number: r.Uint(), first: r.Uint(), told: r.Uint(),
		wave: r.Uint(), unheard: readStrings(r)}
}

// isIn reports whether a stretch that goes on has a sprint in the given phase.
func (h *stretches) isIn(phase sprintPhase) bool {
	return h.phase == drafting && h.sprint.phase == phase
}

// opensSprint reports whether a live task of a loop, which can be nil, opens a sprint.
func (x *stepRecord) opensSprint(t *TaskRecord) bool {
	return x != nil && x.stretch.isIn(openingSprint) && t.isPart()
}

// reportsSprint is like opensSprint for the parts of a sprint's last round.
func (x *stepRecord) reportsSprint(t *TaskRecord) bool {
	return x != nil && x.stretch.isIn(reportingSprint) && t.isPart()
}

// newPartID returns the ID of the next part for a position. A sprint can end in its first round, and a
// late report of an opening task must not pass for that round's part.
func (x *stepRecord) newPartID(position int) string {
	id := x.partID(x.round, position)
	if x.stretch.isIn(openingSprint) {
		return x.id + "/o" + strings.TrimPrefix(id, x.id+"/r")
	}
	return id
}

// submitLimits returns the greatest number of submissions in the report of a task, and their greatest size.
func (l *stepStore) submitLimits(t *TaskRecord, level uint64) (count, bytes int) {
	if l.of(t).reportsSprint(t) {
		return maxUndelivered, maxUndeliveredBytes
	}
	return submitLimit(level), MaxSubmitBytes
}

// countSprintedWaves adds the waves that have run outside the log to the depth of a new message.
// So an endless exchange of messages ends at the same wave as without a sprint.
func (x *stepRecord) countSprintedWaves(message, parent *TaskRecord) {
	if x.reportsSprint(parent) {
		message.Depth += uint32(x.stretch.sprint.wave)
	}
}

// lossAroundSprint is the part of lossInReport for the tasks that open or report a sprint.
//
// A report with the messages of many calls can exceed a limit that each call has kept. That is no
// failure of the loop. The log therefore repeats these rounds itself, and judges each call. The next
// sprint may end in the same way, so the loop first stores some ordinary rounds, as after a shortage of memory.
func (x *stepRecord) lossAroundSprint(t *TaskRecord, c *Complete, checked Result) string {
	hasRunCode := len(c.Submits) > 0 || c.Files != nil
	if x.opensSprint(t) && hasRunCode {
		return "worker " + t.Worker + " has run code in a task that only loads namespace " + t.Namespace
	}
	isOversized := c.Oversized || checked.Code == Limit
	if !x.reportsSprint(t) || !isOversized {
		return ""
	}
	h := &x.stretch
	cause := "the messages and the output of namespace " + t.Namespace + " in one wave did not fit into the log at once"
	h.rest.skip(x.round)
	h.beginShortage(cause)
	if c.Oversized {
		return cause + ": " + c.Cause
	}
	return cause + ": " + checked.Detail
}
