package runner

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/work/kinds"
)

type fakeWitness struct {
	done      chan struct{}
	signalled atomic.Bool
	continued atomic.Int64
}

func (w *fakeWitness) Signalled() bool       { return w.signalled.Load() }
func (w *fakeWitness) Done() <-chan struct{} { return w.done }
func (w *fakeWitness) Continued() time.Time  { return time.Unix(0, w.continued.Load()) }

func TestWaitForTheWitness(t *testing.T) {
	const (
		before = -time.Millisecond // times count from the end of the code
		early  = -2 * SignalWait
		soon   = 10 * time.Millisecond
		late   = SignalWait - soon
	)
	type events map[string]time.Duration
	for name, c := range map[string]struct {
		how    Ending
		ran    time.Duration
		events events
		want   error
		wait   time.Duration
	}{
		"short success":                  {Succeeded, 49 * time.Millisecond, nil, nil, 0},
		"success":                        {Succeeded, time.Second, nil, nil, time.Second / SuccessWaitDivisor},
		"long success":                   {Succeeded, time.Hour, nil, nil, SignalWait},
		"short failure":                  {Failed, soon, nil, nil, soon},
		"long failure":                   {Failed, time.Hour, nil, nil, SignalWait},
		"own kill":                       {Killed, 0, nil, nil, SignalWait},
		"kill without a stop":            {KilledByAnother, 0, nil, nil, SignalWait},
		"witness first":                  {Succeeded, 0, events{"signal": before}, ErrSignalled, 0},
		"witness after a long success":   {Succeeded, time.Hour, events{"death": late}, ErrSignalled, late},
		"witness that has not run yet":   {Killed, 0, events{"signal": soon}, ErrSignalled, SignalWait},
		"witness too late":               {Killed, 0, events{"signal": SignalWait + soon}, nil, SignalWait},
		"success in a drain":             {Succeeded, 0, events{"stop": early}, nil, SignalWait},
		"own kill in a drain":            {Killed, 0, events{"stop": before}, nil, SignalWait},
		"kill in a drain":                {KilledByAnother, 0, events{"stop": early}, ErrSignalled, 0},
		"kill, stop":                     {Killed, 0, events{"stop": late}, ErrSignalled, late},
		"stop, success, witness":         {Succeeded, 0, events{"stop": early, "death": late}, ErrSignalled, late},
		"success, stop":                  {Succeeded, time.Second, events{"stop": soon}, nil, soon + SignalWait},
		"success, stop, witness":         {Succeeded, time.Second, events{"stop": soon, "death": SignalWait}, ErrSignalled, SignalWait},
		"SIGCONT, success, witness":      {Succeeded, 0, events{"continue": before, "death": late}, ErrSignalled, late},
		"success, SIGCONT, witness":      {Succeeded, time.Second, events{"continue": soon, "death": late}, ErrSignalled, late},
		"SIGCONT alone":                  {Succeeded, 0, events{"continue": before}, nil, SignalWait},
		"old SIGCONT":                    {Succeeded, 0, events{"continue": early}, nil, 0},
		"cancellation before a decision": {Succeeded, time.Hour, events{"cancel": soon}, context.Canceled, soon},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, stop := beginInAgent(t)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				w := &fakeWitness{done: make(chan struct{})}
				actions := map[string]func(){"stop": stop, "cancel": cancel, "signal": func() { w.signalled.Store(true) },
					"continue": func() { w.continued.Store(time.Now().UnixNano()) },
					"death": func() {
						w.signalled.Store(true)
						close(w.done)
					}}
				end := time.Now().Add(-2 * early)
				for event, at := range c.events {
					defer time.AfterFunc(time.Until(end)+at, actions[event]).Stop()
				}
				time.Sleep(time.Until(end))
				err := r.CheckSignals(ctx, w, c.how, c.ran)
				if waited := time.Since(end); !errors.Is(err, c.want) || waited != c.wait {
					t.Errorf("%v after %v, want %v after %v", err, waited, c.want, c.wait)
				}
				if r.holdsDrain != (c.wait > 0) {
					t.Errorf("held is %t", r.holdsDrain)
				}
			})
		})
	}
}

// The task would otherwise come straight back to a worker whose own signal is still on its way.
func TestDisturbedAttemptIsReturnedAfterTheStop(t *testing.T) {
	for stopAfter, want := range map[time.Duration]time.Duration{SignalWait / 4: SignalWait / 4, time.Hour: SignalWait} {
		synctest.Test(t, func(t *testing.T) {
			r, stop := beginInAgent(t)
			defer time.AfterFunc(stopAfter, stop).Stop()
			began := time.Now()
			report := r.ReportError(t.Context(), ErrSignalled, Blame(ErrSignalled))
			if isReturned := report.Complete == nil; isReturned != (stopAfter < SignalWait) || time.Since(began) != want {
				t.Errorf("%v after %v", report.Complete, time.Since(began))
			}
		})
	}
}

// beginInAgent returns an attempt of an agent that runs without a leader until stop.
func beginInAgent(t *testing.T) (r *Attempt, stop func()) {
	r = begin()
	log := slog.New(slog.DiscardHandler)
	g := agent.New(agent.Config{Slots: 1, Log: log, ReturnAfter: time.Hour, Dial: func(ctx context.Context) (leaderstream.Stream, error) {
		<-ctx.Done()
		return nil, io.EOF
	}})
	New(kinds.Command, Shared{Agent: g, Log: log, Budget: r.base.Budget}).Begin(r, &attempts.Attempt{Assign: &api.Assign{}, Work: &api.Work{}}, nil)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- g.Run(ctx) }()
	t.Cleanup(func() { <-ended })
	return r, stop
}
