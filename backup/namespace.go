package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"slices"
	"time"

	"farm/fsm"
	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/internal/work/warning"
	"farm/internal/work/warning/caution"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/tasks"
)

// This file restores a single namespace from a backup into a running farm. The variables are simply
// imported. The timers need care: one that has become due since the backup may already have fired
// in the farm, so the caller must choose whether it runs again. Replies for which the namespace
// waited never return.

// Timers selects the timers that return with a namespace. The waiting messages of the namespace to
// itself, and the failed ones, count as timers that are due.
type Timers string

// Values of NamespaceOptions.Timers. Each of them gives up the replies for which the namespace
// waits.
const (
	AllTimers    Timers = "all"    // those that have become due since the backup run now, perhaps a second time
	FutureTimers Timers = "future" // those that have become due are given up
	NoTimers     Timers = "none"
)

// NamespaceOptions configure RestoreNamespace.
type NamespaceOptions struct {
	Keys []AgeKey // needed if the backup is encrypted
	// As gives the namespace another name. Such a copy gets no timers, like a fork.
	As string
	// Timers is needed only after a *ChoiceError.
	Timers Timers
}

// ChoiceError means that RestoreNamespace has changed nothing, because it needs a value of
// NamespaceOptions.Timers. It matches tasks.ErrConflict.
type ChoiceError struct {
	Cause string
	Ways  []Way
}

// Way is a value of NamespaceOptions.Timers with which a restore continues.
type Way struct {
	Purpose string // such as "to give them up"
	Timers  Timers
}

func (e *ChoiceError) Error() string {
	text := e.Cause
	for _, way := range e.Ways {
		text += fmt.Sprintf("; %s, set NamespaceOptions.Timers to %q", way.Purpose, way.Timers)
	}
	return text
}

func (*ChoiceError) Unwrap() error { return tasks.ErrConflict }

// RestoreNamespace copies one namespace of a backup into a running farm, together with its timers.
// It returns the version that the namespace has in the backup. It loads and checks the whole backup
// in a temporary folder. Errors include tasks.ErrNotFound if the backup lacks the namespace,
// tasks.ErrConflict if the farm has it, and a *ChoiceError if a timer may have fired since the
// backup.
func RestoreNamespace(ctx context.Context, c *tasks.Client, r io.Reader, name string, opts NamespaceOptions) (version uint64, err error) {
	if !slices.Contains([]Timers{"", AllTimers, FutureTimers, NoTimers}, opts.Timers) {
		return 0, fmt.Errorf("%w: the choice of timers must be all, future or none, not %q", tasks.ErrInvalid, opts.Timers)
	}
	saved, err := readNamespace(ctx, r, name, opts.Keys)
	if err != nil {
		return 0, err
	}
	newName := cmp.Or(opts.As, name)
	if _, err := c.Namespace(newName).Show(ctx); err == nil {
		return 0, fmt.Errorf(`%w: namespace %s exists (choose another name with --as, or run "farm ns remove %[2]s" first)`, tasks.ErrConflict, newName)
	} else if !errors.Is(err, tasks.ErrNotFound) {
		return 0, err
	}
	if newName != name {
		saved.warnAboutCopy(ctx)
		return saved.Version, c.Namespace(newName).Import(ctx, saved.Items)
	}
	timers, err := saved.chooseTimers(ctx, c, opts.Timers)
	if err != nil {
		return 0, err
	}
	if len(timers) == 0 {
		return saved.Version, c.Namespace(newName).ImportWithTimers(ctx, saved.Items, nil, nil)
	}
	err = c.Namespace(newName).ImportWithTimers(ctx, saved.Items, timers, slices.Collect(maps.Values(saved.chunks)))
	// A lasting refusal can be due to the timers alone, so offer a restore without them.
	if isLastingRefusal(err) {
		return 0, offerNoTimers(err.Error()) // for example, the farm lacks their deployment
	}
	return saved.Version, err
}

// isLastingRefusal reports whether the farm would refuse the same import again. A lack of room can
// pass.
func isLastingRefusal(err error) bool {
	isRefusal := errors.Is(err, tasks.ErrNotFound) || errors.Is(err, tasks.ErrLimit) || errors.Is(err, tasks.ErrInvalid)
	return isRefusal && !errors.Is(err, tasks.ErrNoRoom)
}

func offerNoTimers(cause string) error {
	return &ChoiceError{Cause: cause, Ways: []Way{{Purpose: "to restore the namespace without timers", Timers: NoTimers}}}
}

// ReadNamespace returns the content of one namespace of a backup, for a copy with
// [tasks.Namespace.Import]. Like an export, it has no timers. Its errors are those of
// [RestoreNamespace] that concern the backup.
func ReadNamespace(ctx context.Context, r io.Reader, name string, keys ...AgeKey) (*tasks.Contents, error) {
	saved, err := readNamespace(ctx, r, name, keys)
	if err != nil {
		return nil, err
	}
	saved.warnAboutCopy(ctx)
	return &saved.Contents, nil
}

// savedNamespace is a namespace in a backup.
type savedNamespace struct {
	tasks.Contents
	name     string
	timers   []*api.RestoredTimer       // the next one first
	chunks   map[chunk.Hash]chunk.Chunk // of their programs, files and large arguments
	requests string                     // describes the requests for whose replies it waits, or is empty
}

// readNamespace loads the whole backup into a temporary folder, and copies one namespace out of it.
func readNamespace(ctx context.Context, r io.Reader, name string, keys []AgeKey) (*savedNamespace, error) {
	dir, err := os.MkdirTemp("", "farm-backup-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	saved := &savedNamespace{Contents: tasks.Contents{Items: map[string][]byte{}}, name: name, chunks: map[chunk.Hash]chunk.Chunk{}}
	_, err = unpack(ctx, r, keys, func(header *fsm.BackupHeader, snapshot io.Reader) error {
		machine, err := fsm.LoadBackup(ctx, dir, header, snapshot)
		if err != nil {
			return err
		}
		machine.View(func(s *scheduler.State) {
			saved.read(ctx, s)
			for hash := range saved.chunks {
				saved.chunks[hash] = chunk.Chunk{Hash: hash, Bytes: slices.Clone(machine.ReadChunk(hash))}
			}
		})
		return machine.Close()
	})
	if err == nil && saved.Version == 0 { // read has not found the namespace
		err = fmt.Errorf("%w: the backup has no namespace %s", tasks.ErrNotFound, name)
	}
	return saved, err
}

// read fills in everything except the bytes of the chunks, if the state has the namespace. A member
// of a loop gets its content after a whole round.
func (n *savedNamespace) read(ctx context.Context, state *scheduler.State) {
	content := state.AfterRounds([]string{n.name}, state.Membership)
	entry := content.Namespace(n.name)
	if entry == nil || !entry.Exists() {
		return
	}
	n.Version = entry.Version
	content.Items(n.name, 0, func(key string, value []byte, _ uint64) { n.Items[key] = value })
	if receipts := state.Ledgers().Export(n.name); receipts != nil {
		n.Items[record.ReceiptsItem] = receipts
	}
	const anyJob = ""
	for _, task := range slices.Concat(retryableFailures(state, n.name), state.Live(n.name, anyJob, math.MaxInt)) {
		timer, isRestorable := task.ForRestore(state.Shift)
		if !isRestorable {
			continue
		}
		n.timers = append(n.timers, apiconv.RestoredTimer(timer))
		for _, manifest := range timer.Task.Options.Attached.Manifests() {
			for _, hash := range manifest.Chunks {
				n.chunks[hash] = chunk.Chunk{} // readNamespace fills in the bytes
			}
		}
	}
	slices.SortStableFunc(n.timers, func(a, b *api.RestoredTimer) int { return cmp.Compare(a.Task.At, b.Task.At) })
	n.requests = kinds.RequestList(state.OpenRequests(n.name, func(*record.Task) bool { return true }))
	warnAboutLoop(ctx, state, n.name)
}

// retryableFailures returns the failed tasks of a namespace that a retry could still apply to its
// present content, the oldest first.
func retryableFailures(s *scheduler.State, name string) (list []*record.Task) {
	_, _ = s.FinishedFrom("", math.MaxInt, func(t *record.Task) bool { // the empty position is always valid
		if t.Namespace != name || t.State != record.Failed {
			return true
		}
		codes, refusal := s.Cautions(t, s.Now())
		if refusal == "" && !slices.Contains(codes, caution.NoNamespace) {
			list = append(list, t)
		}
		return true
	})
	slices.Reverse(list)
	return list
}

// chooseTimers returns the timers that return to a farm. Those that are due lose their start times.
func (n *savedNamespace) chooseTimers(ctx context.Context, c *tasks.Client, choice Timers) ([]*api.RestoredTimer, error) {
	if choice == NoTimers || (len(n.timers) == 0 && n.requests == "") {
		return nil, nil
	}
	status, err := c.Status(ctx)
	if err != nil {
		return nil, err
	}
	now := cmp.Or(status.Time, time.Now()).UnixNano()
	due := slices.DeleteFunc(slices.Clone(n.timers), func(timer *api.RestoredTimer) bool { return timer.Task.At > now })
	switch {
	case choice == FutureTimers:
		return n.timers[len(due):], nil // the due timers come first
	case choice == "" && (len(due) > 0 || n.requests != ""):
		return nil, n.askForChoice(due)
	}
	for _, timer := range due {
		timer.Task.At = 0 // it starts at once
	}
	return n.timers, nil
}

// askForChoice describes what may have happened to the namespace since the backup.
func (n *savedNamespace) askForChoice(due []*api.RestoredTimer) error {
	replies := fmt.Sprintf("in the backup, %s waits for replies, which do not come again, to %s", n.name, n.requests)
	if len(due) == 0 {
		return &ChoiceError{Cause: replies, Ways: []Way{{Purpose: "to give up the replies", Timers: FutureTimers}}}
	}
	cause := fmt.Sprintf("%s has timers that are due, and may have fired since the backup (%s)", n.name, timerList(due))
	if n.requests != "" {
		cause += "; " + replies
	}
	return &ChoiceError{Cause: cause, Ways: []Way{{Purpose: "to run these timers now", Timers: AllTimers}, {Purpose: "to give them up", Timers: FutureTimers}}}
}

// timerList counts timers, and names the first ones with their times.
func timerList(timers []*api.RestoredTimer) string {
	var titles []string
	for _, timer := range timers[:min(len(timers), kinds.MaxListedTimers)] {
		method, at := "", ""
		if timer.Task.Kind != "" { // a cell states no kind, and has no method
			method = timer.Task.Work.GetCall()
		}
		if timer.Task.At != 0 {
			at = " for " + time.Unix(0, timer.Task.At).UTC().Format(time.RFC3339)
		}
		titles = append(titles, kinds.TimerTitle(timer.Task.Id, method)+at)
	}
	return kinds.TimerList(len(timers), titles)
}

// warnAboutCopy names what a copy of the namespace lacks, in the words of a fork.
func (n *savedNamespace) warnAboutCopy(ctx context.Context) {
	if len(n.timers) > 0 {
		warn(ctx, fmt.Sprintf("the copy lacks the timers of %s, which has %s", n.name, timerList(n.timers)))
	}
	if n.requests != "" {
		warn(ctx, fmt.Sprintf("the copy gets no replies, but %s has %s", n.name, n.requests))
	}
}

// warnAboutLoop warns if the backup has met a loop in the middle of a round.
func warnAboutLoop(ctx context.Context, s *scheduler.State, name string) {
	_, loops := s.StepsIn(name)
	if len(loops) == 0 || s.Membership(name).WholeRounds {
		return
	}
	storedRounds := map[string]int{} // by loop; only a loop with a store interval has an entry
	if loop := s.StepInfo(loops[0], nil); loop.StoreEvery != 0 {
		storedRounds[loop.ID] = int(loop.Done)
	}
	warn(ctx, warning.UnfinishedLoop(loops[0], storedRounds, "only a restore of the whole farm brings back the loop and its messages from this backup"))
}
