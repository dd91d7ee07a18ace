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

// workCounter describes a variable whose sum over some namespaces grows to total while an example runs.
// Without a variable, it counts the rounds of the running loop.
type workCounter struct {
	namespaces, variable string
	total                int
}

// read returns the sum as a node knows it, or 0 while the variables do not exist.
func (p workCounter) read(ctx context.Context, c *tasks.Client, view *tasks.View) (sum int) {
	if p.variable == "" {
		loops, _ := c.Loops(ctx)
		for _, l := range loops {
			if l.State == tasks.Running {
				return l.Done
			}
		}
		return 0
	}
	values, _ := tasks.DeclareVar[int](p.variable).Pull(ctx, view.Stale())
	for _, v := range values {
		sum += v
	}
	return sum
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
func (f *fragileFarm) run(t *testing.T, p workCounter, command ...string) string {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	view, err := f.client.Select(ctx, p.namespaces)
	noError(t, err)
	for {
		cmd := exec.CommandContext(ctx, command[0], command[1:]...)
		cmd.Dir, cmd.WaitDelay = f.dir, time.Minute
		cmd.Env = append(os.Environ(), "FARM="+f.binary, "FARM_ADDR="+strings.Join(f.Addrs(), ","))
		var out []byte
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			out, err = cmd.CombinedOutput()
		}()
		inTime := f.killLeaderDuring(ctx, t, p, view, ended)
		<-ended
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		if inTime {
			return string(out)
		}
	}
}

// killLeaderDuring kills and restarts the leader after a fifth of the work. It reports whether much work
// was left when the leader was dead.
func (f *fragileFarm) killLeaderDuring(ctx context.Context, t *testing.T, p workCounter, view *tasks.View, ended <-chan struct{}) bool {
	for {
		select {
		case <-ended:
			return false
		case <-time.After(10 * time.Millisecond):
		}
		if done := p.read(ctx, f.client, view); done < p.total/5 || done == p.total {
			continue
		}
		status, err := f.client.Status(ctx)
		if err != nil || status.Leader == "" {
			continue
		}
		leader := slices.IndexFunc(f.Nodes(), func(n localfarm.NodeAddresses) bool { return n.ID == status.Leader })
		noError(t, f.Kill(leader))
		done := p.read(ctx, f.client, view)
		t.Logf("killed %s at %d of %d", status.Leader, done, p.total)
		noError(t, f.Restart(ctx, leader))
		return done > 0 && done < p.total*9/10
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
		out := f.run(t, workCounter{"account{0..999}", "Orders", 1600}, "./bank")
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
		f.run(t, workCounter{"strip{0..3}", "Steps", 400}, "sh", here+"/heat/run.sh")
		checkPlate(t, "plate.json")
	})
	t.Run("stencil", func(t *testing.T) {
		f.run(t, workCounter{"stencil{0..3}", "", 100}, "sh", here+"/stencil/run.sh")
		checkPlate(t, "stencil.json")
	})
	t.Run("kmeans", func(t *testing.T) {
		progress := workCounter{"kmeans{0..3}", "rounds", 400}
		out := f.run(t, progress, "./kmeans", "-model", here+"/kmeans/model", "-points", "2000", "-rounds", "100")
		if want := plainCentres(2000, 100); out != want {
			t.Errorf("the output is\n%sbut one process computes\n%s", out, want)
		}
		view, err := f.client.Select(t.Context(), progress.namespaces)
		noError(t, err)
		if rounds, err := tasks.DeclareVar[int]("rounds").Pull(t.Context(), view); !slices.Equal(rounds, []int{100, 100, 100, 100}) {
			t.Errorf("the shards have counted %v rounds: %v", rounds, err)
		}
	})
	t.Run("descent", func(t *testing.T) {
		out := f.run(t, workCounter{"model", "Round", 60}, "sh", here+"/descent/run.sh")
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
