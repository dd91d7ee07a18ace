package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"farm/internal/work/group"
)

// Limits of a step.
const (
	stepParallel  = 256      // submissions on their way, and separately tasks for whose results the client waits
	maxHeldBytes  = 64 << 20 // results that wait for those of earlier namespaces; beyond it, the client asks for no further ones
	cancelTime    = 5 * time.Second
	sealTime      = time.Second
	cancelTimePer = 2 * time.Millisecond // adds to cancelTime for each task
)

// step is one call of View.Step. Its submissions run ahead of its readers, and the readers ahead of the caller.
type step struct {
	c        *Client
	task     Task
	options  StepOptions
	mayExist bool      // an earlier call can have submitted its tasks
	all      []*member // one for each namespace of the view
	members  []*member // those that take part in this call

	isRecorded bool     // the farm has a record of the step, or is asked for one
	isRepeated bool     // cells have succeeded in an earlier call
	opening    *opening // nil unless the cells can overtake that request
	notices    []string
	times      cellTimes

	roomTurn chan struct{} // has a token while a refused submission tries again
	isSlow   atomic.Bool   // see takeRoom

	mu      sync.Mutex
	drained sync.Cond // tells that held has fallen
	held    int       // bytes of the results that the caller has not received
	ended   int
}

// member is the part of a step in one namespace.
type member struct {
	namespace, id string
	submitted     chan struct{} // closed when its submission has ended
	read          chan struct{} // closed when its reader has ended
	mayBeLive     atomic.Bool   // a guess for hasLiveTask

	// The two channels pass on the right to use these fields.
	effect  effect
	decided bool // info and err are its result
	info    *Info
	err     error
}

// effect is what the client knows about the namespace of a member.
type effect int

const (
	noEffect effect = iota
	unknownEffect
	tookEffect
)

func newStep(v *View, t Task, o StepOptions) (*step, error) {
	s := &step{c: v.c, task: t, options: o, roomTurn: make(chan struct{}, 1)}
	s.task.ID = cmp.Or(t.ID, newStepID())
	s.mayExist = t.ID != ""
	s.drained.L = &s.mu
	resumed := map[string]bool{}
	if o.Resume != nil {
		for _, name := range o.Resume.names {
			resumed[name] = true
		}
	}
	for i, name := range v.names {
		m := &member{namespace: name, id: group.TaskID(s.task.ID, i), submitted: make(chan struct{})}
		s.all = append(s.all, m)
		if o.Resume != nil && !resumed[name] {
			m.effect = tookEffect
			continue
		}
		s.members = append(s.members, m)
	}
	if len(s.members) < len(resumed) {
		return nil, fmt.Errorf("%w: --resume (Resume) names a namespace outside the step", ErrInvalid)
	}
	return s, nil
}

// run gives each member a result, and passes that to the caller.
func (s *step) run(ctx context.Context) {
	s.progress(0, Messages{})
	work, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	go s.submitAll(work, stop)
	rest := s.collect(s.members, func(m *member) {
		<-m.submitted
		if !m.decided && m.err == nil {
			info, err := s.c.Wait(work, m.id)
			s.note(work, m, info, err)
			stopIfUnavailable(stop, err)
		}
	})
	if len(rest) > 0 && s.options.Cancel && ctx.Err() != nil {
		rest = s.cancel(ctx, rest)
	}
	for _, m := range rest {
		s.deliver(m)
	}
}

// stopIfUnavailable ends a step whose farm does not answer. Each further call would wait for the whole timeout again.
func stopIfUnavailable(stop context.CancelCauseFunc, err error) {
	if errors.Is(err, ErrUnavailable) {
		stop(ErrUnavailable)
	}
}

// readers returns the number of tasks for which the client waits at once.
func (s *step) readers() int {
	if s.task.expiresEarly() { // a result could expire before its turn
		return MaxView
	}
	return stepParallel
}

// collect calls read for several members at once, and delivers their results in order. It returns the members from the
// first undecided one on.
func (s *step) collect(members []*member, read func(*member)) (rest []*member) {
	for _, m := range members {
		m.read = make(chan struct{})
	}
	go func() {
		var readers errgroup.Group
		readers.SetLimit(s.readers())
		for _, m := range members {
			s.awaitCaller()
			readers.Go(func() error {
				read(m)
				s.hold(m.info.size())
				close(m.read)
				return nil
			})
		}
	}()
	for _, m := range members {
		<-m.read
		size := m.info.size()
		if m.decided && len(rest) == 0 {
			s.deliver(m)
		} else {
			rest = append(rest, m)
		}
		s.hold(-size)
	}
	return rest
}

// awaitCaller waits while too many results are held. Readers start in order, so the next result of the caller has its reader.
func (s *step) awaitCaller() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.held > maxHeldBytes {
		s.drained.Wait()
	}
}

func (s *step) hold(bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.held += bytes
	s.drained.Signal()
}

// size returns the bytes of the result and the output. i can be nil.
func (i *Info) size() int {
	if i == nil {
		return 0
	}
	n := len(i.Value) + len(i.encoded) + len(i.Shown) + len(i.Stdout) + len(i.Stderr)
	for _, r := range i.Results {
		n += len(r)
	}
	return n
}

// note stores the answer to a call for a member. A call that has only ended with its context decides nothing.
func (s *step) note(ctx context.Context, m *member, info *Info, err error) {
	m.info, m.err = info, err
	switch {
	case info == nil && ctx.Err() != nil:
		if s.mayExist {
			m.effect = unknownEffect
		}
		return
	case info == nil:
	case info.State == Succeeded:
		m.effect = tookEffect
	case info.State.Final():
		m.effect = noEffect
	}
	m.decided = true
	m.mayBeLive.Store(false)
	s.progress(1, Messages{})
}

func (s *step) progress(ended int, messages Messages) {
	if s.options.Progress == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended += ended
	s.options.Progress(s.ended, len(s.members), messages.Due, len(messages.Failed))
}

func (s *step) deliver(m *member) {
	s.times.add(m.info, s.task.Delay)
	if s.options.Result != nil {
		s.options.Result(m.namespace, m.info, m.err)
	}
	m.info = nil
}

// cancel cancels the tasks of undecided members after the end of ctx. It delivers and returns members like collect.
func (s *step) cancel(ctx context.Context, members []*member) (rest []*member) {
	late, done := context.WithTimeout(context.WithoutCancel(ctx), cancelTime+time.Duration(len(members))*cancelTimePer)
	defer done()
	var calls errgroup.Group
	calls.SetLimit(stepParallel)
	for _, m := range slices.Backward(members) { // or the later tasks would start in place of the cancelled ones
		m.decided = m.decided || m.effect == noEffect
		if m.decided {
			continue
		}
		calls.Go(func() error {
			if _, err := s.c.Cancel(late, m.id); errors.Is(err, ErrNotFound) && !s.task.expiresEarly() {
				m.effect, m.decided = noEffect, true
			}
			return nil
		})
	}
	_ = calls.Wait() // its functions return no errors
	return s.collect(members, func(m *member) {
		if m.decided {
			return
		}
		if info, err := s.c.Wait(late, m.id); info != nil { // a running task can still succeed
			s.note(late, m, info, err)
		}
	})
}

// report returns the report of a step that has run, and a *ViewError if members have failed.
func (s *step) report() (*StepReport, error) {
	var names [tookEffect + 1][]string
	var failed []*NamespaceError
	for _, m := range s.all {
		names[m.effect] = append(names[m.effect], m.namespace)
		if m.err != nil {
			failed = append(failed, &NamespaceError{m.namespace, m.err})
		}
	}
	r := &StepReport{ID: s.task.ID, Changed: names[tookEffect], Unchanged: names[noEffect], Unknown: names[unknownEffect], Notices: s.notices}
	if len(failed) > 0 {
		return r, &ViewError{failed, len(s.all)}
	}
	return r, nil
}
