package named

import (
	"cmp"
	"context"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"farm/internal/api"
)

// replay carries out some events, and returns what each job says. "run LINE" and "detach LINE" are
// jobs that compute the inputs 1 and 2 at once. "reuse LINE" takes the results of the last such job
// with that line, and "add LINE" also computes the input 3. "ignore PATTERN" applies to the next
// job, and any other event is a script of the user.
func (p *project) replay(events []string) (said []string) {
	jobs, holders, origins := map[string]*api.Job{}, map[string]*api.Job{}, map[string][]string{}
	var ignored []string
	for i, event := range events {
		verb, line, _ := strings.Cut(event, " ")
		if verb == "ignore" {
			ignored = append(ignored, os.Expand(line, func(string) string { return realPath(".") }))
			continue
		}
		if !slices.Contains([]string{"run", "detach", "reuse", "add"}, verb) {
			p.sh("sleep 0.02; " + event + "; sleep 0.02") // the clock of a file system is coarse
			continue
		}
		job := &api.Job{Id: strconv.Itoa(i), Created: time.Now().UnixNano(), Total: 2, Inputs: 2}
		described := Job{ID: job.Id, Line: line, Env: p.env, Here: true, Reuse: true, Ignored: ignored}
		reuses := verb == "reuse" || verb == "add"
		if reuses {
			described.Earlier = []*api.Job{holders[line]}
		} else {
			origins[line] = nil
		}
		v := Arrive(p.t.Context(), described, func(id string) *api.Job { return jobs[id] })
		described.Visit, jobs[job.Id], ignored = v, job, nil
		p.describe(NewFinder(described), "1")
		p.describe(NewFinder(described), "2")
		var changed []string
		for _, origin := range origins[line] {
			changed = append(changed, v.Changes(holders[line], origin)...)
		}
		said = append(said, cmp.Or(v.Replaced(), strings.Join(slices.Compact(changed), " ")))
		if reuses && said[len(said)-1] != "" {
			continue
		}
		v.Begin(job)
		if verb == "detach" {
			v.Leave(p.t.Context(), job, false)
		}
		holders[line] = job
		job.Reused = map[string]uint64{"reuse": 2, "add": 1}[verb]
		if verb != "reuse" {
			p.sh("sleep 0.02; " + strings.ReplaceAll(line, "{}", "1"))
			origins[line] = append(origins[line], job.Id)
		}
		job.Succeeded, job.State, job.Finished = 2, "succeeded", time.Now().UnixNano()
		if verb != "detach" {
			said[len(said)-1] += v.Leave(p.t.Context(), job, reuses)
		}
	}
	return said
}

// stages are the scripts of a pipeline. Each run writes other contents into its named output, an
// unnamed one, and a common log.
const stages = `for s in one two; do echo "date +%N | tee \$2 out/$s.side >>log" >$s; done; echo >in/1; echo >in/2`

func TestChangesInTheFolder(t *testing.T) {
	const one, two = "sh one in/{} out/{}", "sh two out/{} cases/{}"
	const pipeline, again = "run " + one + ", run " + two + ", ", "add " + one + ", add " + two + ", "
	const ran, last = "run " + one + ", ", "reuse " + one
	for _, c := range []struct{ name, events, want string }{
		{"edit", ran + "echo >>lib/data, " + last, "lib/data"},
		{"replacement", ran + "echo 2 >new; touch -r lib/data new; mv new lib/data, " + last, "lib/data"},
		{"removal", ran + "rm -r lib, " + last, "lib/data"},
		{"older folder moved in", "mkdir ~/lib; echo 2 >~/lib/data, " + ran + "rm -r lib; mv ~/lib ., " + last, "lib/data"},
		{"linked folder", "mkdir ~/far; ln -s ~/far .; ln -s . far/loop; echo >far/f, " + ran + "echo 1 >far/f, " + last, "far/f"},
		{"same content", ran + "echo 1 >lib/data, " + last, ""},
		{"undone edit", ran + "echo 2 >lib/data, " + last + ", echo 1 >lib/data, " + last, ""},
		{"edit before the run", ran + "echo >>lib/data, " + ran + last, ""},
		{"edit by another job", ran + "run echo >>lib/data, " + last, "lib/data"},
		{"edit during the run", "echo 'echo >>lib/data' >edit, run sh edit, reuse sh edit", "lib/data"},
		{"edit of a made table during the run", "run echo 1 >t, echo 'echo 22 >t' >edit, run sh edit, reuse sh edit", "t"},
		{"table that a job makes again", ran + "run date +%N >t, add " + one + ", run date +%N >t, " + last, "t"},
		{"table that another job names", ran + "echo >>lib/data, run wc lib/data, " + last, "lib/data"},
		{"new file", ran + "echo >notes, " + last, "notes"},
		{"new file before a further run", ran + "echo >notes, add " + one + ", echo >>notes, " + last, "notes"},
		{"own products", ran + ran + "add " + one + ", " + last, ""},
		{"products of other options", "run sh one -v out/1, " + ran + last, ""},
		{"script of a later stage", pipeline + "echo >>two, " + last, "two"},
		{"products of a later stage", pipeline + again + again + last, ""},
		{"removed products of a later stage", pipeline + again + "rm cases/1 out/two.side, " + last, ""},
		{"input of an earlier stage", "run cp in/{} out/{}, run cat out/{}, echo >>in/1, add cp in/{} out/{}, reuse cat out/{}", ""},
		{"input of a stage that has not run", "run cp in/{} out/{}, run cat out/{}, echo >>in/1, reuse cat out/{}", "in/1"},
		{"followed folder", "run ls lib, echo >>lib/data, reuse ls lib", ""},
		{"new file in a large folder", "mkdir d1; touch d1/{1..1001}, run ls d{}, touch d1/new, reuse ls d{}", "d1/new"},
		{"entered folder", "run cd lib, echo >>lib/data, reuse cd lib", "lib/data"},
		{"current folder", "run ls ., echo >>lib/data, reuse ls .", "lib/data"},
		{"module outside", "echo >~/fit.sh; echo >~/m.sh; echo >~/m.txt, run sh ~/fit.sh, echo 1 | tee ~/m.*, reuse sh ~/fit.sh", "~/m.sh"},
		{"other settings", "echo 'date +%N | tee out/a >out/b' >s; cp s t, run sh s, run sh t, reuse sh s", "job 2 has replaced outputs of this command, such as \"out/a\""},
		{"accepted change", ran + "echo >>lib/data, ignore **/d*, " + last + ", " + last, ""},
		{"edit after an accepted change", ran + "echo >>lib/data, ignore lib, " + last + ", echo >>lib/data, " + last, "lib/data"},
		{"accepted folder", ran + "echo >>lib/data, ignore $PWD/lib/, " + last + ", " + last, ""},
		{"accepted removal", ran + "rm -r lib, ignore $PWD, " + last + ", " + last, ""},
		{"beside an accepted name", ran + "echo >>lib/data, ignore lib/dat, " + last, "lib/data"},
		{"detached jobs", "detach " + one + ", detach " + two + ", " + last, ""},
		{"edit after a detached job", "detach " + one + ", echo >>lib/data, " + last, "lib/data"},
		{"lost ledger", ran + "rm -r ~/cache, " + last, ""},
		{"edit without a ledger", ran + "rm -r ~/cache; echo >>lib/data, " + last, "lib/data"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := newProject(t)
			p.sh(stages)
			events := strings.Split(c.events, ", ")
			got := p.replay(append(events, events[len(events)-1]))
			for day, said := range got[len(got)-2:] { // a result that is stale stays so
				if strings.ReplaceAll(said, os.Getenv("HOME"), "~") != c.want {
					t.Errorf("day %d: %q; want %q", day, said, c.want)
				}
			}
		})
	}
}

func TestRemovedOutputEndsTheReuse(t *testing.T) {
	said := newProject(t).replay([]string{"echo 'echo >out/a' >s", "run sh s", "rm out/a", "reuse sh s", "run sh s", "reuse sh s"})
	if !strings.Contains(said[1], `"out/a" has been removed`) || said[3] != "" {
		t.Errorf("%q", said)
	}
}

func TestCoverSelectsAllPaths(t *testing.T) {
	paths := []string{"a[1].txt", "lib/*", "README"}
	for i := range 3 * maxPatterns {
		found := Cover(paths)
		if len(found) > maxPatterns || slices.ContainsFunc(paths, func(name string) bool { return !patterns(found).match(name) }) {
			t.Errorf("%q for %q", found, paths)
		}
		paths = append(paths, strconv.Itoa(i)+".log", strconv.Itoa(i/2)+"/data")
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
			ended := &api.Job{Created: readLedger().visit("0").Created, Total: 2, Succeeded: 2, State: "succeeded", Finished: time.Now().UnixNano()}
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
