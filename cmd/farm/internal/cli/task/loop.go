package task

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"farm/cmd/farm/internal/assist"
	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/internal/base/text/present"
	"farm/internal/work/group"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// This file runs a step with --rounds as a loop, and shows its progress and its end. The farm
// repeats the rounds itself, so the command only watches. runLoop is the entry point.

// runLoop starts, finds or continues a loop in the selected namespaces, and shows the results of
// its last round. resumed has the namespaces of --resume, and is nil without that flag.
func (s *stepOutput) runLoop(ctx context.Context, selected, resumed *tasks.View, t tasks.Task) error {
	o := s.options
	// Check a cell first, because a typo would leave a failed loop behind. A loop that the farm
	// will skip need not compile any more.
	if isCell := t.Source != "" && t.Call == ""; isCell {
		first := selected.Names()[0]
		if err := s.src.CheckIn(ctx, s.conn, first); err != nil && !assist.IsLoopSkipped(ctx, s.conn.Client, first, t.ID, resumed != nil) {
			return work.ShowValueOrFailure(s.io, s.src, nil, err, "")
		}
	}
	var news view.LoopNews
	// The local farm ends with this command, so after Ctrl-C wait for the loop's last store.
	if s.conn.StartedFarm() {
		ctx = taskopts.UntilStored(ctx)
		news.OwnStop = func(loop *tasks.Loop) string { return lastStoreLine(ctx, loop) }
	}
	folder := &loopFolder{io: s.io, conn: s.conn, dir: o.outDir, flat: !s.labelled}
	s.lastParts = map[string]*tasks.Info{}
	watch, endBar := s.showRounds(ctx, &news, folder)
	// After --timeout, the command needs extra time to stop the loop.
	cmdline.NeedsCleanup(ctx)
	report, err := selected.Step(s.io.WithWarnings(ctx), t, tasks.StepOptions{
		Rounds:     o.rounds,
		StoreEvery: o.storeEvery,
		Detach:     o.detach,
		Cancel:     !o.detach,
		Resume:     resumed,
		Watch:      watch,
		Result: func(ns string, info *tasks.Info, err error) {
			endBar()
			if !o.detach {
				s.add(ctx, ns, info, err)
			}
		},
	})
	endBar()
	s.end()
	if report == nil { // the loop has not started
		return o.withResumeAdvice(err, t.ID, selected.Names(), s.src)
	}
	report.Notices = news.Untold(report.Notices)
	s.showNotices(report)
	if t.KeepFailedFiles {
		s.saveFilesOfFailedMessages(ctx, report)
	}
	var filesErr error
	if !o.detach {
		filesErr = folder.finish(ctx, report.Loop, s.lastParts)
	}
	switch {
	case report.Loop.State == tasks.Succeeded && len(s.failed) > 0: // its last results are gone, or cannot be shown
		return cmdline.ReportedFailures(len(selected.Names()), s.failed)
	case err != nil:
		if filesErr != nil { // only printed, because the command returns the loop's error
			s.io.Message("%v", filesErr)
		}
		return s.reportUnfinishedLoop(report, selected, err)
	case o.detach:
		s.farm.WarnLocalFarmStops(s.conn)
		return s.showSubmitted(&tasks.Submitted{ID: report.ID}, t.Call, o.json)
	}
	s.io.Message("%s", view.LoopSummary(report.Loop))
	return filesErr
}

// warnOfLoop warns if a loop runs in the namespaces, because the new work would run among its
// tasks. id is the ID of the new work, or empty.
func (a *actions) warnOfLoop(ctx context.Context, conn *connect.Connection, id string, names ...string) error {
	warning, err := view.LoopWarning(ctx, conn.Client, id, names)
	if warning != "" {
		a.io.Message("%s", warning)
	}
	return err
}

// problemGracePeriod is the time after which the problem of a running loop deserves a message.
const problemGracePeriod = 3 * time.Second

// showRounds shows the progress of a loop on a terminal, until the first call of end. The caller
// passes each new state of the loop to watch, which also starts the downloads into folder. A
// lasting problem gets a message, which also reaches a log file.
func (a *actions) showRounds(ctx context.Context, news *view.LoopNews, folder *loopFolder) (watch func(*tasks.Loop), end func()) {
	var line atomic.Pointer[string]
	line.Store(new(""))
	bar := a.io.Progress(func() string { return *line.Load() })
	var problem, shownProblem string
	var problemSince time.Time
	var meter console.RoundMeter
	watch = func(loop *tasks.Loop) {
		folder.watch(ctx, loop)
		for _, text := range news.Next(loop) {
			resume := bar.Pause()
			a.io.Message("%s", present.Visible(text))
			resume()
		}
		if loop.Problem != problem {
			problem = loop.Problem
			problemSince = time.Now()
		}
		if problem != "" && problem != shownProblem && time.Since(problemSince) >= problemGracePeriod {
			shownProblem = problem
			defer bar.Pause()()
			a.io.Message("loop %s does not continue: %s", loop.ID, present.Visible(problem))
		}
		text := view.LoopProgress(loop, meter.Figures(loop, time.Now()))
		line.Store(new(console.ShortBar(int64(console.RoundsRun(loop)), int64(loop.Rounds)) + " " + present.Visible(text)))
	}
	return watch, sync.OnceFunc(func() {
		folder.endWatch()
		bar.End()
	})
}

// lastStoreLine describes the stop of a loop whose local farm ends with the interrupted command.
// It returns "" if somebody else has stopped the loop.
func lastStoreLine(ctx context.Context, loop *tasks.Loop) string {
	switch {
	case ctx.Err() == nil:
		return ""
	case taskopts.AwaitsStore(ctx):
		const text = "waiting until loop %s has stored round %d or a later one, because the local farm ends with this command; " +
			"a second Ctrl-C ends it at once, and drops the rounds after round %d"
		return fmt.Sprintf(text, loop.ID, loop.RunningRound, loop.Done)
	}
	const text = "the local farm ends after --timeout, so loop %s drops the rounds after round %d unless it stores them within seconds"
	return fmt.Sprintf(text, loop.ID, loop.Done)
}

// lastSummary is view.LoopSummary for the end of the command. If a local farm ends with the
// command, it says that the running rounds are not stored.
func (s *stepOutput) lastSummary(loop *tasks.Loop) string {
	// Only a loop with StoreEvery has rounds that are not stored yet.
	awaitsStore := loop.State == tasks.Running && loop.Stopping && loop.StoreEvery > 0
	if awaitsStore && s.conn.StartedFarm() {
		return fmt.Sprintf("loop %s has not stored round %d, and the local farm ends; the namespaces show round %d", loop.ID, loop.RunningRound, loop.Done)
	}
	return view.LoopSummary(loop)
}

// reportUnfinishedLoop shows the state of a loop and the command that continues it. It returns the
// error of the command.
func (s *stepOutput) reportUnfinishedLoop(report *tasks.StepReport, selected *tasks.View, err error) error {
	loop := report.Loop
	for _, line := range view.FailedMessages(report) {
		s.io.Message("%s", line)
	}
	s.io.Message("%s", s.lastSummary(loop))
	s.adviseOnStop(loop)
	switch {
	case loop.State == tasks.Running && !loop.Stopping:
		s.io.Message("it continues without this command; to wait for it: farm task wait %s", loop.ID)
		s.farm.WarnLocalFarmStops(s.conn)
	case loop.State != tasks.Succeeded:
		s.io.Message("to continue the loop: %s", s.options.resumeCommand(report, group.Selection(selected.Names())))
	}
	if loop.State != tasks.Failed {
		return err
	}
	s.io.Message("to give it up: farm task remove %s", loop.ID)
	_, isTaskError := errors.AsType[*tasks.TaskError](err)
	hasShownFailure := len(s.failed) > 0 || len(report.Messages.Failed) > 0
	if isTaskError && hasShownFailure {
		return fmt.Errorf("%w (%w)", cmdline.ErrSilent, err)
	}
	return err
}
