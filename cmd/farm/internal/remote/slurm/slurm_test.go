package slurm

import (
	"context"
	"errors"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/seeds"
	"farm/tasks"
)

func TestOptionsSplitAsInAShell(t *testing.T) {
	for _, text := range []string{`-p short  -c16`, `-C "a|b" --comment='it is'" so"`, `--comment '' -N1`, `-J '$(date); "x"'`} {
		want, err := exec.Command("sh", "-c", `printf '%s\n' `+text).Output()
		got, parseErr := ParseOptions(text)
		if err := errors.Join(err, parseErr); err != nil || strings.Join(got, "\n")+"\n" != string(want) {
			t.Errorf("%s: %q, want %q (%v)", text, got, want, err)
		}
	}
}

func TestRefusedOptions(t *testing.T) {
	for text, want := range map[string]string{
		"-N2": "several nodes", "-N 1-4": "several nodes", "-N1 --nodes=3": "several nodes", "--no-shell": "outlive", "-Q": "--quiet", "-M far": "--clusters",
		"short": "not an option", "-c 2 ./fit": "not an option", "--exclusive : -c 2": "not an option", `-J "a`: "no end", strings.Repeat("-v ", maxOptionBytes): "too long",
	} {
		if _, err := ParseOptions(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: %v, want %q", text, err, want)
		}
	}
}

func TestExclusionsKeepThoseOfTheUser(t *testing.T) {
	for text, want := range map[string]string{"-c 2": " --exclude=n1,n2", "-x a[1-3]": " --exclude=a[1-3],n1,n2", "--exclude=./bad": "", "-w n1": ""} {
		if got := strings.Join(Options(strings.Fields(text)).excluding([]string{"n1", "n2"}), " "); got != text+want {
			t.Errorf("%s: %s", text, got)
		}
	}
}

func TestLimits(t *testing.T) {
	for line, want := range map[string]string{
		"1800000000   cpu=16,mem=62.50G,node=1\n": "SLURM_JOB_END_TIME=1800000000 SLURM_MEM_PER_NODE=64000",
		"NONE  cpu=2,mem=2000M":                   "SLURM_MEM_PER_NODE=2000",
		"NONE  cpu=2,mem=1M,gres/gpumem=8G":       "",
		"":                                        "",
	} {
		if got := strings.Join(parseLimits(line).variables(), " "); got != want {
			t.Errorf("%q: %q, want %q", line, got, want)
		}
	}
}

func TestWithheldVariables(t *testing.T) {
	passed := []string{"PATH=/bin", "SLURM_CONF=/etc/s", "SALLOC_ACCOUNT=lab", "FARM_WORKER_WORK_DIR=/scratch"}
	withheld := []string{"FARM_TOKEN=x", "MINE=farm1-admin-" + strings.Repeat("a", 52) + "-b", "SLURM_JOB_ID=7", "SLURM_LABELIO=1", "CUDA_VISIBLE_DEVICES=0"}
	if got := slices.DeleteFunc(slices.Concat(passed, withheld), isWithheld); !slices.Equal(got, passed) {
		t.Errorf("Slurm gets %q", got)
	}
}

// day runs a policy for a day with constant demand, and returns its submissions. Each allocation
// lasts for up to ten minutes, and is then passed to end.
func day(t *testing.T, p *Policy, seed uint64, needed int, end func(submitted, now time.Time)) (submissions int) {
	r, now := rand.New(rand.NewPCG(seed, 0)), time.Unix(1e9, 0)
	var live [][2]time.Time
	for range 24 * 360 {
		now = now.Add(10 * time.Second)
		live = slices.DeleteFunc(live, func(a [2]time.Time) bool {
			if now.After(a[1]) {
				end(a[0], now)
			}
			return now.After(a[1])
		})
		if p.Decide(Count{Needed: needed, Coming: len(live), Live: len(live)}, now) == SubmitOne {
			submissions++
			live = append(live, [2]time.Time{now, now.Add(time.Duration(r.IntN(600)) * time.Second)})
			p.Accepted()
		}
		if len(live) > min(p.Max, max(needed, 1)) {
			t.Fatalf("seed %d: %d allocations for %d needed ones", seed, len(live), needed)
		}
	}
	return submissions
}

func TestSubmissionsOfADay(t *testing.T) {
	reason := errors.New("disk full")
	for seed := range seeds.Range(10, 100) {
		p := &Policy{Max: DefaultAllocations}
		if n := day(t, p, seed, 1+int(seed%8), func(_, _ time.Time) { p.Useful() }); n < 24*6 || p.Stopped() != nil {
			t.Errorf("seed %d: useful allocations end after %d: %v", seed, n, p.Stopped())
		}
		p = &Policy{Max: DefaultAllocations}
		if n := day(t, p, seed, 0, func(_, _ time.Time) {}); n != 1 {
			t.Errorf("seed %d: %d allocations without work", seed, n)
		}
		p = &Policy{Max: DefaultAllocations}
		n := day(t, p, seed, 100, func(submitted, now time.Time) { p.Useless(reason, submitted, now) })
		if n > p.Max*maxUselessGenerations || !errors.Is(p.Stopped(), reason) {
			t.Errorf("seed %d: %d useless allocations: %v", seed, n, p.Stopped())
		}
	}
}

func TestRefusals(t *testing.T) {
	reason, now := errors.New("invalid partition"), time.Unix(1e9, 0)
	p := &Policy{Max: 4}
	p.Refused(reason, now)
	if !errors.Is(p.Stopped(), reason) {
		t.Errorf("after the first refusal: %v", p.Stopped())
	}
	p = &Policy{Max: 4}
	p.Accepted()
	asked := 0
	for range 3600 {
		now = now.Add(time.Second)
		if p.Decide(Count{Needed: 9}, now) == SubmitOne {
			asked++
			p.Refused(reason, now)
		}
	}
	if asked < 12 || asked > 20 {
		t.Errorf("a busy controller is asked %d times in an hour", asked)
	}
	idle := Count{Coming: 1, Live: 1}
	if p.Decide(idle, now.Add(keepPending/2)) != Wait || p.Decide(idle, now.Add(2*keepPending)) != WithdrawPending {
		t.Error("a pending allocation must outlast a short lack of work, and no long one")
	}
}

func TestFit(t *testing.T) {
	var s Shape
	now := time.Now()
	s.Learn(tasks.WorkerStatus{Slots: 16, Allows: []string{"command"}, Grants: []string{"write:data"}, Ends: now.Add(time.Hour),
		Offers: tasks.WorkerResources{CPUs: 16, Memory: 8 << 30, Counted: map[string]int{"gpu": 2}}}, now)
	for i, c := range []struct {
		kind    string
		task    tasks.Task
		workers int // for 32 tasks; 0 if they do not fit
	}{
		{"cell", tasks.Task{}, 2},
		{"command", tasks.Task{CPUs: 5, Grants: []string{"read:data"}}, 11},
		{"command", tasks.Task{Memory: 2 << 30, Duration: time.Minute}, 8},
		{"command", tasks.Task{Resources: map[string]int{"gpu": 1}}, 16},
		{"program", tasks.Task{}, 0},
		{"command", tasks.Task{CPUs: 17}, 0},
		{"command", tasks.Task{Memory: 9 << 30}, 0},
		{"command", tasks.Task{Duration: 2 * time.Hour}, 0},
		{"command", tasks.Task{Resources: map[string]int{"gpu": 3}}, 0},
		{"command", tasks.Task{Grants: []string{"read:other"}}, 0},
		{"cell", tasks.Task{Labels: map[string]string{"site": "a"}}, 0},
	} {
		info := &tasks.Info{Kind: c.kind, Labels: c.task.Labels, Grants: c.task.Grants, Options: &c.task}
		got := 0
		if s.unmetNeed(info) == "" {
			got = s.workersFor(info, 32)
		}
		if got != c.workers {
			t.Errorf("case %d: %d workers, want %d; it lacks %q", i, got, c.workers, s.unmetNeed(info))
		}
	}
}

// A suspended farm keeps the input of keepAliveScript open, and writes nothing.
func TestUnclaimedAllocationEnds(t *testing.T) {
	if _, err := exec.LookPath("timeout"); err != nil {
		t.Skip("this system lacks the command timeout")
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := command(ctx, "/bin/sh", "-c", keepAliveScript, "0.01")
	_, err := cmd.StdinPipe()
	if err := errors.Join(err, cmd.Run()); err != nil {
		t.Error(err)
	}
}
