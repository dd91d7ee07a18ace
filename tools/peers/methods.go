package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
)

// methodSteps call the methods of cmd/farm/internal/bench/testdata/actor. Each step has contexts of
// its own.
var methodSteps = []step{
	{title: "one call", Contexts: 1, Runs: 201, Method: &methodCall{Setup: "FillNothing", Step: "Count", Want: 201}},
	{title: "change one element of a list of 25 MB", Contexts: 1, Runs: 25, Method: &methodCall{Setup: "FillList", Step: "ChangeList", Want: 25}},
	{title: "change one entry of a map of a million", Contexts: 1, Runs: 9, Method: &methodCall{Setup: "FillMap", Step: "ChangeMap", Want: 9}},
	{title: "insert into a map of a million pointers", Contexts: 1, Runs: 5, Method: &methodCall{Setup: "FillRows", Step: "AddRow", Want: 1_000_005}},
	{title: "a round of k-means on 200 MB in eight contexts", Contexts: 8, Runs: 9, Method: &methodCall{Setup: "FillPoints", Step: "Assign", Want: 4}},
	{title: "one deployed call", Contexts: 1, Runs: 201, Method: counting(1, 1, 201)},
	{title: "2,000 deployed calls of one object, 100 at a time", Contexts: 1, Runs: 5, Method: counting(20, 100, 10_000)},
	{title: "a round over 100 deployed objects", Contexts: 100, Runs: 9, Method: counting(1, 1, 9)},
}

// methodCall names the method that prepares a context, and the method that is timed. Its last call
// must return Want.
type methodCall struct {
	Setup, Step string
	Want        int
	// If Batches is not 0, farm deploys the program. Each run then has that many batches, and each
	// context gets AtOnce calls in a batch.
	Batches, AtOnce int
}

// counting returns deployed calls that only count.
func counting(batches, atOnce, want int) *methodCall {
	return &methodCall{Setup: "FillNothing", Step: "Count", Want: want, Batches: batches, AtOnce: atOnce}
}

// rayMethods does with Ray's actors what tools/steps does with farm's methods.
const rayMethods = `
import json, sys, time
import numpy, ray

@ray.remote(num_cpus=0)
class Actor:
    def FillNothing(self):
        self.calls = 0

    def Count(self):
        self.calls += 1
        return self.calls

    def FillList(self):
        self.floats = numpy.random.random(3_125_000)
        self.floats[500] = 0

    def ChangeList(self):
        self.floats[500] += 1
        return int(self.floats[500])

    def FillMap(self):
        self.words = {"w%d" % i: i for i in range(1_000_000)}

    def ChangeMap(self):
        self.words["w0"] += 1
        return self.words["w0"]

    def FillRows(self):
        self.rows = {}
        for _ in range(1_000_000):
            self.AddRow()

    def AddRow(self):
        name = "r%d" % len(self.rows)
        self.rows[name] = [name, 1]
        return len(self.rows)

    def FillPoints(self):
        self.points = numpy.random.random((390_625, 8))

    def Assign(self):
        centres = self.points[:4]
        # The square of a point is the same for all centres, so the distances leave it out.
        distances = numpy.square(centres).sum(axis=1) - self.points @ (2 * centres.T)
        members = numpy.identity(4)[distances.argmin(axis=1)]
        totals = members.T @ self.points
        return int(numpy.count_nonzero(totals[:, 0]))

def call(actors, method):
    return ray.get([getattr(actor, method).remote() for actor in actors])

steps, medians = json.load(sys.stdin), []
figures, sys.stdout = sys.stdout, sys.stderr  # Ray prints warnings when it starts many actors
ray.init(_node_ip_address="127.0.0.1", include_dashboard=False, log_to_driver=False)
for s in steps:
    actors, method, times = [Actor.remote() for _ in range(s["Contexts"])], s["Method"], []
    call(actors, method["Setup"])
    for _ in range(s["Runs"]):
        begun = time.perf_counter()
        for _ in range(method["Batches"] or 1):
            results = call(actors * (method["AtOnce"] or 1), method["Step"])
        times.append(1000 * (time.perf_counter() - begun))
    assert set(results[-len(actors):]) == {method["Want"]}, (method, results)
    medians.append(sorted(times)[len(times) // 2])
print(json.dumps(medians), file=figures)
`

// compareMethods measures calls of compiled methods, and of Ray's actors.
func (s *settings) compareMethods(ctx context.Context) error {
	actor, err := filepath.Abs("../../cmd/farm/internal/bench/testdata/actor")
	if err != nil {
		return err
	}
	return s.compareSteps(ctx, methodSteps, s.ray(rayMethods), actor)
}

// ray returns the contender that runs a script with Ray.
func (s *settings) ray(script string) stepper {
	return stepper{"Ray", func(ctx context.Context, dir string) (*exec.Cmd, error) { return s.rayCommand(ctx, dir, script) }}
}

// rayCommand keeps Ray on this machine. Ray contacts outside addresses when it starts, so it gets a
// network namespace with nothing but loopback. That needs root.
func (s *settings) rayCommand(ctx context.Context, dir, script string) (*exec.Cmd, error) {
	// Without this file in its home, Ray waits for the metadata servers of clouds.
	if err := os.WriteFile(filepath.Join(dir, "ray_bootstrap_config.yaml"), []byte("{}\n"), 0o600); err != nil {
		return nil, err
	}
	cmd := command(ctx, dir, "unshare", "--net", "sh", "-c", `ip link set lo up && exec "$@"`, "sh", s.python, "-c", script)
	cmd.Env = append(cmd.Env,
		"HOME="+dir,
		"RAY_TMPDIR="+s.dir, // the path of a socket below dir could be too long
		"RAY_USAGE_STATS_ENABLED=0",
		"RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER=0", // makes Ray use loopback as its own address
		"OPENBLAS_NUM_THREADS=1",              // the actors already use all cores
	)
	return cmd, nil
}
