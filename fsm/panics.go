package fsm

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"runtime/debug"

	"farm/internal/work/problem"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Two kinds of panic pass through the scheduler, and they need opposite remedies. If the file is
// damaged, the operator replaces this node. If the scheduler has a bug, a new node would fail in
// the same way. So each read of the file marks its own panics, and all others count as bugs.

// fileFaultError is the value of a panic that a read of the state file has caused.
type fileFaultError struct{ error }

func (f fileFaultError) Unwrap() error { return f.error }

// repanicAsFileFault continues a recovered panic of a read as a fileFaultError. It does nothing if
// the value is nil.
func (s *store) repanicAsFileFault(panicValue any) {
	switch panicValue.(type) {
	case nil:
		return
	case fileFaultError:
		panic(panicValue)
	default: // bbolt panics if the file is damaged
		s.reportAndPanic(fmt.Errorf("%w: file %s: %v", ErrCorrupt, s.path, panicValue))
	}
}

// explainPanic returns the error for a recovered panic of the scheduler: the error of the file, or
// a *problem.BugError. during has the words that follow "the scheduler panicked", such as "while it
// loaded the state". entry can be 0.
func explainPanic(panicValue any, during string, entry uint64) error {
	if fault, ofFile := panicValue.(fileFaultError); ofFile {
		return fault.error
	}
	return &problem.BugError{What: "the scheduler panicked " + during, Entry: entry, Cause: panicValue, Stack: debug.Stack()}
}

// catchPanics calls fn, which runs the scheduler outside a log entry. If fn panics, catchPanics
// returns the error of explainPanic.
func catchPanics(during string, fn func() error) (err error) {
	// Until the return, a fault in the mapped file is a panic, and does not end the process.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if panicValue := recover(); panicValue != nil {
			err = explainPanic(panicValue, during, 0)
		}
	}()
	return fn()
}

// atClock is the position in an entry before its first command.
const atClock = -1

// describePosition describes where in a log entry the scheduler was: at the command with the index
// at, or at the clock. It also names the work that was concerned.
func describePosition(s *scheduler.State, index uint64, cmds []record.Command, at int) string {
	if at == atClock {
		return withWork(fmt.Sprintf("in log entry %d, while it advanced the clock", index), subject{task: s.DueTask}, s)
	}
	cmd := cmds[at]
	// As wraps a command with the token of its client.
	if as, hasToken := cmd.(*record.As); hasToken {
		cmd = as.Command
	}
	name := reflect.Indirect(reflect.ValueOf(cmd)).Type().Name()
	position := fmt.Sprintf("in log entry %d, at command %d of %d (%s)", index, at+1, len(cmds), name)
	return withWork(position, subjectOf(cmds[at]), s)
}

// withWork appends the names of the work that a command concerns to the description of its
// position.
func withWork(position string, work subject, s *scheduler.State) string {
	work.addFromState(s)
	if names := work.String(); names != "" {
		position += " for " + names
	}
	return position
}

// runPanicHook calls the hook with which tests make the scheduler panic. c is the command that was
// just applied, or nil at any other point.
func (m *Machine) runPanicHook(c record.Command) {
	if problem.ProvokeBug != nil {
		problem.ProvokeBug(m.state, c)
	}
}

// stopInStep stops the machine after a recovered panic at a position of an entry. The caller must
// hold mu. So the process ends before a reader or the flusher can see the half-applied entry.
func (m *Machine) stopInStep(panicValue any, index uint64, cmds []record.Command, at int) {
	err := explainPanic(panicValue, describePosition(m.state, index, cmds, at), index)
	m.stopAt(&EntryError{Index: index, Command: max(at, 0), Cause: err, Stack: debug.Stack()}, err)
}

// stopInDecoding stops the machine at an entry that DecodeEntry has refused. The log has verified
// the entry's checksum, so the leader has proposed these very bytes: the cause is a newer format or
// a bug, and no damage.
func (m *Machine) stopInDecoding(index uint64, cause error) {
	const undecodable = -1 // see EntryError.Command
	entry := &EntryError{Index: index, Command: undecodable, Cause: cause}
	if errors.Is(cause, ErrNewerFormat) {
		m.stopAt(entry, entry) // does not return
	}
	what := fmt.Sprintf("the scheduler cannot decode log entry %d", index)
	entry.Cause = &problem.BugError{What: what, Entry: index, Cause: cause}
	m.stopAt(entry, entry.Unwrap())
}

// stopAt passes a reason to MachineOptions.Fatal, and panics if that returns.
func (m *Machine) stopAt(entry *EntryError, reason error) {
	m.fail(reason)
	<-m.reported // an earlier failure can be ending the process
	panic(entry)
}

// logAndExit is the default of MachineOptions.Fatal for the machine in a data folder.
func logAndExit(log *slog.Logger, dir string, err error) {
	// An embedded farm can discard its log, but its program must not end silently.
	if !log.Enabled(context.Background(), slog.LevelError) {
		log = slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	if errors.Is(err, ErrNewerFormat) {
		log.Error("this version of farm is too old for the cluster: start this node with the same version as the other nodes", "error", err)
		os.Exit(FatalExit)
	}
	bug, isBug := errors.AsType[*problem.BugError](err)
	if !isBug {
		log.Error("this node stops, because its state on disk is damaged or cannot be written", "error", err)
		os.Exit(FatalExit)
	}
	// The log names the file with the report, or has the report itself if it cannot be saved.
	report, saveErr := bug.Save(dir)
	if saveErr != nil {
		report = bug.Report()
	}
	log.Error("this node stops, because "+bug.Error()+". "+bug.Remedy(), "report", report)
	os.Exit(problem.BugExitCode)
}
