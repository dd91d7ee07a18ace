package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"farm/tasks"
)

// sources lets a task of each source fail, with and without a client that waits, and follows the
// advice.
func (s tillShop) sources() {
	s.sourcesOfCells()
	s.sourcesOfRepetitions()
	s.sourcesOfMethods(false)
	s.sourcesOfMethods(true)
}

// wantHearings compares the failed tasks since a time with a map from their IDs to
// "SOURCE HEARING". It polls, because Wait would hear them.
func (s tillShop) wantHearings(since time.Time, want map[string]string) {
	s.Helper()
	list := func(state tasks.State) []*tasks.Info {
		found, err := s.client.List(s.Context(), tasks.Filter{Since: since, State: state})
		s.must(err)
		return found
	}
	for end := time.Now().Add(time.Minute); len(list(tasks.Failed)) < len(want) && time.Now().Before(end); {
		time.Sleep(10 * time.Millisecond)
	}
	got := map[string]string{}
	for _, i := range list(tasks.Failed) {
		got[i.ID] = i.Source + " answer"
	}
	for _, i := range list(tasks.Unconfirmed) {
		got[i.ID] = i.Source + " unconfirmed"
	}
	var unheard []string
	for _, i := range list(tasks.Unheard) {
		got[i.ID], unheard = i.Source+" unheard", append(unheard, i.ID)
		s.equal("doubt about the client of "+i.ID, slices.Contains(i.Cautions, "seen"), i.Job != "")
	}
	for id, hearing := range want {
		s.equal("task "+id, got[id], hearing)
	}
	retry := s.farm("task", "retry", "--since", since.Format(time.RFC3339Nano), "--state", "unheard", "--accept", "overtaken")
	retry.has(s.T, 0)
	s.equal("retried tasks", slices.Sorted(strings.FieldsSeq(retry.out)), slices.Sorted(slices.Values(unheard)))
	for _, id := range unheard {
		again, _ := s.client.Wait(s.Context(), id)
		s.equal("hearing of the retried task "+id, again.Heard, again.Parent == "" && again.Job == "")
	}
}

// now returns the time of the farm.
func (s tillShop) now() time.Time {
	i, err := s.client.Run(s.Context(), tasks.Task{Source: "1"})
	s.must(err)
	return i.Finished
}

func (s tillShop) sourcesOfCells() {
	const fails = `panic("failed")`
	ctx, since := s.Context(), s.now()
	s.farm("submit", "--id", "seen", "-c", fails).has(s.T, 1)
	s.client.Run(ctx, tasks.Task{ID: "seen-run", Source: fails})
	s.client.Run(ctx, tasks.Task{ID: "seen-late", Source: fails, Delay: 1})
	_, err := s.client.SubmitMany(ctx, []tasks.Task{
		{ID: "seen-wait", Source: fails}, {ID: "unseen", Source: fails}, {ID: "unseen-late", Source: fails, Delay: 1},
		{ID: "spawns", Source: "import \"farm\"\nfarm.Submit(farm.Task{Source: `" + fails + "`})"},
		{ID: "tomorrow", Source: "1", Delay: 24 * time.Hour},
	})
	s.must(err)
	s.farm("task", "wait", "seen-wait").has(s.T, 1)
	s.must(os.WriteFile(filepath.Join(s.dir, "fails.go"), []byte("func f(int) int { "+fails+" }"), 0o600))
	runProcess(s.T, s.dir, "1\n", "map", "--id", "seen-job", "--call", "f", "fails.go").has(s.T, 1)
	runProcess(s.T, s.dir, "1\n", "map", "--id", "unseen-job", "--detach", "--call", "f", "fails.go").has(s.T, 0)
	s.must(os.WriteFile(filepath.Join(s.dir, "fold.go"), []byte("var n = f(0)\nfunc add(i int) { n += i }\nfunc f(int) int { "+fails+" }"), 0o600))
	runProcess(s.T, s.dir, "1\n", "map", "--id", "seen-fold", "--call", "f", "--fold", "total:add", "fold.go").has(s.T, 1)
	s.farm("cron", "add", "-c", fails, "failing", "0 0 29 2 *").has(s.T, 0)
	run := strings.TrimSpace(s.farm("cron", "run-now", "failing").out)
	s.wantHearings(since, map[string]string{
		"seen": "client unconfirmed", "seen-run": "client unconfirmed", "seen-wait": "client unconfirmed", "unseen": "client unheard",
		"seen-late": "delayed unconfirmed", "unseen-late": "delayed unheard", "spawns/1": "subtask unheard",
		"seen-job.0": "job unconfirmed", "unseen-job.0": "job unheard", run: "schedule unheard", "seen-fold.begin": "client unconfirmed",
	})
	s.farm("task", "cancel", "tomorrow").has(s.T, 0)
	s.farm("task", "retry", "tomorrow").has(s.T, 0, "runs at once")
}

// sourcesOfRepetitions submits detached tasks again, and this time waits for them.
func (s tillShop) sourcesOfRepetitions() {
	const fails, heard = `panic("failed")`, "client unconfirmed"
	ctx, since := s.Context(), s.now()
	for _, args := range [][]string{{"submit", "--id", "twice", "-c", fails}, {"exec", "--id", "twice", "twice-a,twice-b", fails}} {
		s.farm(slices.Concat(args[:1], []string{"--detach"}, args[1:])...).has(s.T, 0)
		s.farm(args...).has(s.T, 1)
	}
	task, done := tasks.Task{ID: "twice-async", Source: fails}, make(chan struct{})
	_, err := s.client.Submit(ctx, task)
	s.must(err)
	s.must(s.client.RunAsync(ctx, task, func(*tasks.Info, error) { close(done) }))
	<-done
	s.wantHearings(since, map[string]string{"twice": heard, "twice-0": heard, "twice-1": heard, task.ID: heard})
}

func (s tillShop) sourcesOfMethods(panics bool) {
	ctx, since, own := s.Context(), s.now(), fmt.Sprint("till-", panics)
	input := fmt.Sprint(panics)
	s.submit(own, "Fail", "--json-input", input, "--id", own+".run-1").has(s.T, 1)
	s.submit(own, "Fail", "--json-input", input, "--id", own+"-detached", "--detach").has(s.T, 0)
	s.submit(own, "Spread", "--json-input", input, "--id", own).has(s.T, 0)
	want := map[string]string{
		own + ".run-1": "call answer", own + "-detached": "call unconfirmed", own + "/1": "message unheard",
		own + "/2": "timer unheard", own + "/3": "timer unheard", own + "/4": "request answer", own + "/7": "reply unheard",
	}
	if panics {
		want[own+".run-1"], want[own+"/4"] = "call unconfirmed", "request unheard"
	}
	s.wantHearings(since, want)
	if panics {
		s.farm("task", "cancel", "--ns", own, "--source", "timer").has(s.T, 0, "cancelled 1 task", "timers of objects (1)")
		s.farm("task", "retry", "--ns", own, "--state", "cancelled").has(s.T, 0, "keep their start times")
		s.wantBalance(own, 1)
		overview, err := s.client.Overview(ctx)
		s.must(err)
		i := slices.IndexFunc(overview.Queues, func(q tasks.QueueActivity) bool { return q.Name == tasks.DefaultQueue })
		s.equal("sleeping tasks", overview.Queues[i].Sleeping, 1)
		s.farm("ns", "export", own, "till.farm").has(s.T, 0, "2 open requests")
		s.farm("task", "cancel", "--ns", own).has(s.T, 0, "include replies (1)")
		s.equal("problem of the reply", strings.Contains(s.farm("status").out, "replies that were cancelled (1)"), true)
		s.farm("task", "cancel", own+"/5").has(s.T, 0, "may wait for ever unless you retry it")
		s.farm("task", "remove", own+"/3").has(s.T, 0, "is a timer of "+own)
		s.farm("task", "remove", "--force", own+"/2").has(s.T, 0, "is a timer of")
		s.farm("task", "remove", "--ns", own, "--state", "cancelled").has(s.T, 0, "include replies (1)")
	}
	s.farm("ns", "remove", "--cancel", own).has(s.T, 0, own+"/6 (for Till.FailReply)")
}
