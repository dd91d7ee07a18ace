package named

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"farm/api"
)

// replay carries out some events, and returns what each job says. "run LINE" and "detach LINE" are jobs that compute two
// inputs at once. "reuse LINE" takes the results of the last such job with that line, "add LINE" also computes a further input,
// "ignore PATH" applies to the later jobs, and any other event is a script of the user.
func (p *project) replay(events []string) (said []string) {
	jobs, origins := map[string]*api.Job{}, map[string]map[string]int64{}
	var files ClientFiles
	for i, event := range events {
		verb, line, _ := strings.Cut(event, " ")
		if verb == "ignore" {
			files.Ignored = append(files.Ignored, os.Expand(line, func(string) string { return realPath(".") }))
			continue
		}
		if !slices.Contains([]string{"run", "detach", "reuse", "add"}, verb) {
			p.sh("sleep 0.02; " + event) // the clock of a file system is coarse
			continue
		}
		job := &api.Job{Id: strconv.Itoa(i), Created: 1, Total: 2, Inputs: 2}
		described := Job{ID: job.Id, Line: line, Env: p.env, Here: true, Reuse: true}
		v := Arrive(WithClientFiles(p.t.Context(), files), described, func(id string) *api.Job { return jobs[id] })
		described.Visit, jobs[job.Id] = v, job
		said = append(said, v.Replaced())
		v.Begin(job)
		p.describe(NewFinder(described), "")
		if verb == "reuse" {
			job.Reused, job.State = 2, "succeeded"
			said[len(said)-1] += strings.Join(v.Leave(p.t.Context(), job, origins[line]), " ")
			continue
		}
		if verb == "detach" {
			v.Leave(p.t.Context(), job, nil)
		}
		p.sh(line)
		job.Succeeded, job.State, job.Finished = 2, "succeeded", time.Now().UnixNano()
		switch verb {
		case "add":
			job.Reused = 1
			said[len(said)-1] += strings.Join(v.Leave(p.t.Context(), job, origins[line]), " ")
		case "run":
			v.Leave(p.t.Context(), job, nil)
			fallthrough
		default:
			origins[line] = map[string]int64{}
		}
		origins[line][job.Id] = job.Finished
	}
	return said
}

func TestChangesInTheFolder(t *testing.T) {
	// The script writes two outputs and a log, which no line names.
	const script = `echo 'for n in 1 2; do echo "$@" >out/$1$n; done; echo $1 >>log' >step; chmod +x step`
	const pipeline = "run ./step a, run ./step b, run ./step c, "
	for _, c := range []struct{ name, events, want string }{
		{"first step", pipeline + "reuse ./step a", ""},
		{"second step after new runs", pipeline + pipeline + "reuse ./step b", ""},
		{"edited step", pipeline + "run ./step b -v, run ./step c, reuse ./step b -v", ""},
		{"earlier step", pipeline + "run ./step a -v, reuse ./step b, reuse ./step b", `"out/a1"`},
		{"other settings", pipeline + "run ./step b -v, reuse ./step b", "has replaced outputs"},
		{"edit", pipeline + "echo >>lib/data, reuse ./step a, reuse ./step a", `"lib/data"`},
		{"edit before the run", "run ./step a, echo >>lib/data, run ./step b, reuse ./step b", ""},
		{"edit by a later job", "run ./step a, run echo >>lib/data, reuse ./step a", `"lib/data"`},
		{"edit during the run", "echo 'echo >>lib/data' >edit, run sh edit, reuse sh edit", `"lib/data"`},
		{"removal beside a new file", pipeline + "rm out/a1; touch out/new, reuse ./step a", `"out/a1"`},
		{"old file moved in", "mkdir ~/old; echo >~/old/f, run ./step a, mv ~/old ., reuse ./step a", `"old/f"`},
		{"linked folder", "mkdir ~/far; ln -s ~/far . ; ln -s . ~/far/loop, run ./step a, echo >~/far/f, reuse ./step a", `: "far/f";`},
		{"many files", "run ./step a, touch f{1..9}, reuse ./step a", "and 6 more"},
		{"passing file", "run ./step a, touch f, reuse ./step a, rm f, reuse ./step a", ""},
		{"followed folder", "run ls lib, touch lib/new, reuse ls lib", ""},
		{"entered folder", "run cd lib, touch lib/new, reuse cd lib", `"lib/new"`},
		{"current folder", "run ls ., touch new, reuse ls .", `"new"`},
		{"input of the pipeline", "run cp lib/data x, run cat x, echo >>lib/data, run cp lib/data x, reuse cat x", ""},
		{"input of a step that has not run", "run cp lib/data x, run cat x, echo >>lib/data, reuse cat x", `"lib/data"`},
		{"input of a later step", "run touch x, run cat x lib/data, echo >>lib/data, run cat x lib/data, reuse touch x", `"lib/data"`},
		{"new output of an earlier step", "run mktemp -p lib, run ./step a, run mktemp -p lib, reuse ./step a", `"lib/tmp.`},
		{"input of another job", "run cat lib/data, run ./step a, echo >>lib/data, reuse ./step a", `"lib/data"`},
		{"earlier step beside a new input", pipeline + "run ./step a -v, add ./step b", `"out/a1"`},
		{"new output of an earlier step beside a new input", "run mktemp -p lib, run ./step a, run mktemp -p lib, add ./step a", `"lib/tmp.`},
		{"edit beside a new input", "run cat lib/data, run ./step a, echo >>lib/data, add ./step a", `"lib/data"`},
		{"new input alone", pipeline + "add ./step a, add ./step b, add ./step c, add ./step a", ""},
		{"ignored file", "ignore ./notes, run ./step a, touch notes, reuse ./step a", ""},
		{"ignored folder", "ignore $PWD/lib/, run ./step a, echo >>lib/data, reuse ./step a", ""},
		{"ignored current folder", "ignore $PWD, run ./step a, touch notes, reuse ./step a", ""},
		{"beside an ignored name", "ignore lib/dat, run ./step a, echo >>lib/data, reuse ./step a", `"lib/data"`},
		{"detached jobs", "detach ./step a, detach ./step b, reuse ./step a", ""},
		{"edit after a detached job", "detach ./step a, echo >>lib/data, reuse ./step a", `"lib/data"`},
		{"removal after a detached job", "detach ./step a, rm out/a1, reuse ./step a", `"out/"`},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := newProject(t)
			p.sh(script)
			events := strings.Split(c.events, ", ")
			_, line, _ := strings.Cut(events[len(events)-1], " ")
			got := p.replay(append(events, "reuse "+line, "reuse "+line))
			for day, said := range got[len(got)-3:] { // a result that is stale stays so
				if !strings.Contains(said, c.want) || (said == "") != (c.want == "") {
					t.Errorf("day %d: %q; want %q", day, said, c.want)
				}
			}
		})
	}
}

func TestCollectorsAfterChanges(t *testing.T) {
	const line = "sleep 0.02; echo row >>all"
	for _, c := range []struct {
		verb, change string
		lookTime     time.Duration
		hasRows      bool
	}{
		{verb: "run", change: "echo footer >>all", lookTime: time.Minute, hasRows: true},
		{verb: "run", change: "echo >all", lookTime: time.Minute},
		{verb: "detach", change: "echo >all", lookTime: time.Minute},
		{verb: "run", change: "rm all"},
		{verb: "run", change: "echo >all"},
	} {
		t.Run(c.verb+" "+c.change, func(t *testing.T) {
			p := newProject(t)
			p.replay([]string{c.verb + " " + line})
			ended := &api.Job{Created: 1, Total: 2, Succeeded: 2, State: "succeeded", Finished: time.Now().UnixNano()}
			p.replay([]string{c.change})
			ctx, cancel := context.WithTimeout(t.Context(), c.lookTime)
			defer cancel()
			job := Job{ID: "next", Line: line, Here: true, Reuse: true}
			job.Visit = Arrive(ctx, job, func(string) *api.Job { return ended })
			if jobs := NewFinder(job).Collectors(); (len(jobs) > 0) != c.hasRows {
				t.Errorf("the file counts as the output of the jobs %q", jobs)
			}
		})
	}
}

func TestUnfinishedLookSaysSo(t *testing.T) {
	newProject(t)
	late, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	v := Arrive(late, Job{Line: "true", Here: true, Reuse: true}, nil)
	if doubts := v.Doubts(nil); len(doubts) != 1 || !strings.Contains(doubts[0], "could not finish") {
		t.Errorf("%q", doubts)
	}
}
