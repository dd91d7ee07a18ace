package source

// This file has the rules that depend on the source of a task. Most concern its failure: the
// hearing says whether anybody has heard of that failure, which decides whether farm reports it as
// a problem.

// Hearing classifies a failure by who knows of it.
type Hearing uint8

const (
	// Unheard means that nobody has waited for the task.
	Unheard Hearing = iota + 1
	// Unconfirmed means that a client may know of the failure, and may have repeated the work.
	Unconfirmed
	// Answer means that the failure is the result for which somebody has asked. It is no problem.
	Answer
)

// String returns the name of the hearing. Filters of tasks accept "unheard" and "unconfirmed" as
// states.
func (h Hearing) String() string {
	return [...]string{Unheard: "unheard", Unconfirmed: "unconfirmed", Answer: "answer"}[h]
}

// hearings has one hearing for a returned error, and one for all other kinds of failure.
type hearings struct{ returned, other Hearing }

var (
	unheard     = hearings{Unheard, Unheard}
	unconfirmed = hearings{Unconfirmed, Unconfirmed}
)

// row has the rules of one source. The methods of Source explain its columns. awaited applies if
// somebody has waited for the task, and notAwaited if nobody has.
type row struct {
	name                string
	awaited, notAwaited hearings
	keepsStart          bool
	bound               bool
	owed                bool
}

// table is part of the state machine: a change of a released row needs a feature level. These are
// the reasons for its hearings:
//
//   - A caller who has not waited can still read the error of its Call later.
//   - A Request is awaited if its reply has got the outcome. If the request has returned an error
//     and its sender is gone, a retry would act for nobody.
//   - The sender of a subtask, message, timer or reply has committed, and counts on that task. So
//     only a retry repairs the task, whoever has watched it fail.
var table = [...]row{
	Client:     {name: "client", awaited: unconfirmed, notAwaited: unheard},
	Call:       {name: "call", awaited: hearings{returned: Answer, other: Unconfirmed}, notAwaited: unconfirmed},
	Delayed:    {name: "delayed", awaited: unconfirmed, notAwaited: unheard},
	Schedule:   {name: "schedule", awaited: unconfirmed, notAwaited: unheard},
	Job:        {name: "job", awaited: unconfirmed, notAwaited: unheard},
	Subtask:    {name: "subtask", awaited: unheard, notAwaited: unheard},
	Message:    {name: "message", awaited: unheard, notAwaited: unheard},
	Timer:      {name: "timer", awaited: unheard, notAwaited: unheard, keepsStart: true},
	NamedTimer: {name: "timer", awaited: unheard, notAwaited: unheard, keepsStart: true, bound: true},
	Request:    {name: "request", awaited: hearings{returned: Answer, other: Answer}, notAwaited: hearings{returned: Unconfirmed, other: Unheard}, keepsStart: true},
	Reply:      {name: "reply", awaited: unheard, notAwaited: unheard, bound: true, owed: true},
}

// Hearing returns who knows of a failure. awaited means that somebody has waited for the task.
func (s Source) Hearing(f Failure, awaited bool) Hearing {
	h := table[s].notAwaited
	if awaited {
		h = table[s].awaited
	}
	if f == Returned {
		return h.returned
	}
	return h.other
}

// NeedsHearing reports whether a failure is unheard unless farm learns that a client has waited.
func (s Source) NeedsHearing() bool {
	return table[s].notAwaited == unheard && table[s].awaited == unconfirmed
}

// Answers reports whether a returned error is an ordinary result, for which no worker is to blame.
func (s Source) Answers() bool { return table[s].awaited.returned == Answer }

// KeepsStart reports whether a retry waits for a start time that has not come yet. Other tasks run
// at once.
func (s Source) KeepsStart() bool { return table[s].keepsStart }

// Bound reports whether the task is a part of its object, the namespace whose method it calls. The
// removal of the object ends the task. A failed task stays beyond its retention period until the
// object ends it, and afterwards nobody can retry it.
func (s Source) Bound() bool { return table[s].bound }

// Owed reports whether the object of a Bound task waits for it even after an operator has cancelled
// it. The cancelled task then stays, and is a problem, like a failed one.
func (s Source) Owed() bool { return table[s].owed }
