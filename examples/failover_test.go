package examples

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/examples/kmeans/model"
	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// pollInterval is the time between two reads of an example's progress.
const pollInterval = 10 * time.Millisecond

// progress follows the work of an example.
type progress interface {
	// isUnderWay reports whether enough work is done to kill the leader.
	isUnderWay(ctx context.Context, t *testing.T, c *tasks.Client) bool
	// wasInterrupted reports whether the leader, which is now dead, has left much work undone.
	wasInterrupted(ctx context.Context, t *testing.T, c *tasks.Client) bool
}

// workCounter describes a variable whose sum over some namespaces grows to total while an example
// runs. The work is under way after a fifth of that.
type workCounter struct {
	namespaces, variable string
	total                int
	isRising             bool // the sum of an earlier run is gone
}

// read returns the sum as a node knows it, or 0 while the variables do not exist.
func (p *workCounter) read(ctx context.Context, t *testing.T, c *tasks.Client) (sum int) {
	view, err := c.Select(ctx, p.namespaces)
	noError(t, err)
	values, _ := tasks.DeclareVar[int](p.variable).Pull(ctx, view.Stale())
	for _, v := range values {
		sum += v
	}
	return sum
}

// isUnderWay ignores the falling sum while a repeated example resets its namespaces one by one.
func (p *workCounter) isUnderWay(ctx context.Context, t *testing.T, c *tasks.Client) bool {
	done := p.read(ctx, t, c)
	switch {
	case done < p.total/5:
		p.isRising = true
	case done == p.total:
		p.isRising = false
	}
	return p.isRising && done >= p.total/5
}

func (p *workCounter) wasInterrupted(ctx context.Context, t *testing.T, c *tasks.Client) bool {
	p.isRising = false
	done := p.read(ctx, t, c)
	t.Logf("%d of %d are done", done, p.total)
	return done > 0 && done < p.total*9/10
}

// loopFromRound follows the running loop, whose work is under way from this round on. The variables
// of a loop and its Done show only the last store, so a short loop seems to stay after round 1
// until it ends.
type loopFromRound int

// runningLoop returns the loop that runs, or nil.
func runningLoop(ctx context.Context, t *testing.T, c *tasks.Client) *tasks.Loop {
	loops, err := c.Loops(ctx)
	noError(t, err)
	for _, l := range loops {
		if l.State == tasks.Running {
			return l
		}
	}
	return nil
}

func (round loopFromRound) isUnderWay(ctx context.Context, t *testing.T, c *tasks.Client) bool {
	l := runningLoop(ctx, t, c)
	return l != nil && l.RunningRound >= int(round) && l.Losses == 0
}

// wasInterrupted requires that the loop has lost its unstored rounds. The next leader can answer
// before it has noticed that.
func (loopFromRound) wasInterrupted(ctx context.Context, t *testing.T, c *tasks.Client) bool {
	for {
		l := runningLoop(ctx, t, c)
		if l == nil {
			t.Log("the loop has ended, and has shown no loss")
			return false
		}
		if l.Losses > 0 {
			t.Logf("the loop continues after round %d of %d, because %s", l.Done, l.Rounds, l.LastLoss)
			return l.Done > 0 && l.Done < l.Rounds*9/10
		}
		time.Sleep(pollInterval)
	}
}

// fragileFarm runs examples in dir and kills its leader meanwhile.
type fragileFarm struct {
	*localfarm.Cluster
	client      *tasks.Client
	binary, dir string
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// run returns the output of a command that has lost the leader in the middle of its work. It repeats
// the command if the work was over too soon.
func (f *fragileFarm) run(t *testing.T, p progress, command ...string) string {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	for {
		cmd := exec.CommandContext(ctx, command[0], command[1:]...)
		cmd.Dir, cmd.WaitDelay = f.dir, time.Minute
		cmd.Env = append(os.Environ(), "FARM="+f.binary, "FARM_ADDR="+strings.Join(f.Addrs(), ","))
		var out []byte
		var err error
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			out, err = cmd.CombinedOutput()
		}()
		inTime := f.killLeaderDuring(ctx, t, p, ended)
		<-ended
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		if inTime {
			return string(out)
		}
		t.Log("the leader has not died in the middle of the work, so the command runs again")
	}
}

// killLeaderDuring kills and restarts the leader when the work is under way. It reports whether
// much work was left when the leader was dead.
func (f *fragileFarm) killLeaderDuring(ctx context.Context, t *testing.T, p progress, ended <-chan struct{}) bool {
	for {
		select {
		case <-ended:
			return false
		case <-time.After(pollInterval):
		}
		if !p.isUnderWay(ctx, t, f.client) {
			continue
		}
		status, err := f.client.Status(ctx)
		if err != nil || status.Leader == "" {
			continue
		}
		leader := slices.IndexFunc(f.Nodes(), func(n localfarm.NodeAddresses) bool { return n.ID == status.Leader })
		noError(t, f.Kill(leader))
		t.Logf("killed %s", status.Leader)
		inTime := p.wasInterrupted(ctx, t, f.client)
		noError(t, f.Restart(ctx, leader))
		return inTime
	}
}

func TestExamplesSurviveTheirLeader(t *testing.T) {
	tier.Nightly(t)
	f, here := &fragileFarm{dir: t.TempDir()}, filepath.Join(checkout(t), "examples")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", f.dir, "./bank", "./kmeans", "./heat/plain").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	var err error
	f.binary, err = localfarm.Build(f.dir)
	noError(t, err)
	f.Cluster, err = localfarm.Start(t.Context(), localfarm.ClusterOptions{Dir: t.TempDir(), Binary: f.binary})
	noError(t, err)
	defer f.Stop()
	f.client, err = tasks.Dial(t.Context(), f.Addrs()...)
	noError(t, err)
	defer f.client.Close()

	t.Run("bank", func(t *testing.T) {
		out := f.run(t, &workCounter{namespaces: "account{0..999}", variable: "Orders", total: 1600}, "./bank")
		if !strings.HasSuffix(out, "after 1600 orders the accounts hold 100000\n") || strings.Contains(out, "all 0 audits") {
			t.Errorf("the bank prints\n%s", out)
		}
	})
	checkPlate := func(t *testing.T, file string) {
		got, err := os.ReadFile(filepath.Join(f.dir, file))
		noError(t, err)
		want, err := exec.CommandContext(t.Context(), filepath.Join(f.dir, "plain")).Output()
		noError(t, err)
		if !bytes.Equal(got, want) {
			t.Errorf("the plate is\n%sbut the serial program computes\n%s", got, want)
		}
	}
	t.Run("heat", func(t *testing.T) {
		f.run(t, &workCounter{namespaces: "strip{0..3}", variable: "Steps", total: 400}, "sh", here+"/heat/run.sh")
		checkPlate(t, "plate.json")
	})
	t.Run("stencil", func(t *testing.T) {
		// The running round is reported twice a second, and all 100 rounds can take less. So the
		// leader dies when the first round is stored and the unstored ones have begun.
		f.run(t, loopFromRound(2), "sh", here+"/stencil/run.sh")
		checkPlate(t, "stencil.json")
	})
	t.Run("kmeans", func(t *testing.T) {
		// These rounds take long enough that the leader dies after a fifth of them.
		const rounds = 1000
		out := f.run(t, loopFromRound(rounds/5), "./kmeans", "-model", here+"/kmeans/model", "-points", "2000", "-rounds", fmt.Sprint(rounds))
		if want := plainCentres(2000, rounds); out != want {
			t.Errorf("the output is\n%sbut one process computes\n%s", out, want)
		}
		view, err := f.client.Select(t.Context(), "kmeans{0..3}")
		noError(t, err)
		if counted, err := tasks.DeclareVar[int]("rounds").Pull(t.Context(), view); !slices.Equal(counted, slices.Repeat([]int{rounds}, 4)) {
			t.Errorf("the shards have counted %v rounds: %v", counted, err)
		}
	})
	t.Run("descent", func(t *testing.T) {
		out := f.run(t, &workCounter{namespaces: "model", variable: "Round", total: 60}, "sh", here+"/descent/run.sh")
		if want := "weights after 60 rounds: [3.00 2.00 -1.00]\n"; !strings.HasSuffix(out, want) {
			t.Errorf("the output is %q, want %q", out, want)
		}
	})
}

// plainCentres returns the output of the example kmeans, computed without farm.
func plainCentres(points, rounds int) (out string) {
	shards, sums := make([]model.Shard, 4), make([]model.Sums, 4)
	for i := range shards {
		shards[i].Generate(uint64(i), points)
	}
	centres := model.FirstCentres()
	for range rounds {
		for i := range shards {
			sums[i] = shards[i].Assign(centres)
		}
		centres = model.Means(sums)
	}
	for _, centre := range centres {
		out += fmt.Sprintf("centre near %.1f: %v\n", centre[0], centre[:2])
	}
	return out
}
