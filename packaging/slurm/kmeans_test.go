package slurm

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"farm/tasks"
)

// The client runs as root, which has the caches of Go. The farm and its workers belong to the user.
func testKMeans(u user) {
	const rounds = 200
	root, err := filepath.Abs("../..")
	u.must(err)
	driver := u.folder + "/kmeans"
	u.run("go", "build", "-C", root, "-o", driver, "./examples/kmeans") // on a busy machine, this outlasts the wait below
	addr, secret := u.dev(), u.folder+"/.farm/secret"
	u.start(`exec farm worker --slurm "-J $JOB -c 1" --allocations 2 --allow programs --log-level warn`)
	start := func() (wait func() string) {
		var out strings.Builder
		cmd := exec.CommandContext(u.Context(), driver, "-points=1000", fmt.Sprint("-rounds=", rounds))
		cmd.Dir, cmd.Stdout, cmd.Stderr = root, &out, os.Stderr
		cmd.Env = append(os.Environ(), "FARM_ADDR="+addr, "FARM_TOKEN_FILE="+secret)
		u.must(cmd.Start())
		return func() string {
			u.must(cmd.Wait())
			return out.String()
		}
	}
	farm, err := tasks.Options{Token: strings.TrimSpace(read(secret))}.Dial(u.Context(), addr)
	u.must(err)
	defer farm.Close()
	done := func(shard int) (n int) {
		_ = farm.Namespace(fmt.Sprint("kmeans", shard)).Get(u.Context(), "rounds", &n) // it is missing at first
		return n
	}
	wait := start()
	u.await("a third of the rounds is done", func() bool { return done(0) >= rounds/3 })
	u.run("scancel", "--name", u.name)
	at := done(0)
	u.Logf("the allocations %v were cancelled in round %d", u.jobs("all", "%A"), at)
	if at == rounds {
		u.Fatal("the cancellation came too late")
	}
	got := wait()
	for shard := range 4 {
		if n := done(shard); n != rounds {
			u.Errorf("shard %d has had %d rounds", shard, n)
		}
	}
	if want := start()(); got != want || strings.Count(got, "centre near") != 4 {
		u.Errorf("the result is\n%sand without the cancellation\n%s", got, want)
	}
}
