package main

import (
	"context"
	"path/filepath"
)

// loopSteps run the objects of bench/testdata/rounds in loops with --store-every.
var loopSteps = []step{
	{title: "heat: a round of a stencil on 64 MiB", Contexts: 8, Loop: &timedLoop{Type: "Plate", Size: 512, Seconds: 20}},
	{title: "heat-cell: the same on 4 MiB, as a cell", Contexts: 8, Loop: &timedLoop{Type: "Plate", Cell: "plate.cell", Size: 128, Seconds: 20}},
	{title: "sum: an all-reduce of one number", Contexts: 8, Loop: &timedLoop{Type: "Site", Seconds: 20}},
}

// timedLoop is a loop that runs for some seconds. Its figure is the mean time of a round.
type timedLoop struct {
	Type, Cell    string
	Size, Seconds int
}

// rayRounds does with Ray's actors what the loops do. The driver passes only references from one
// actor to the next, and waits once in each round.
const rayRounds = `
import json, math, sys, time
import numpy, ray

WAVES = 5

@ray.remote(num_cpus=0)
class Plate:
    def __init__(self, me, count, height):
        self.angles = WAVES * math.pi / (count * height + 1), WAVES * math.pi / (4 * height - 1)
        self.lines = numpy.arange(me * height, (me + 1) * height + 2), numpy.arange(4 * height)
        self.rows = self.wave()
        self.sums = numpy.empty_like(self.rows[1:-1, 1:-1])

    def wave(self):
        return numpy.outer(*(numpy.sin(angle * line) for angle, line in zip(self.angles, self.lines)))

    @ray.method(num_returns=2)
    def advance(self, above, below):
        u, sums = self.rows, self.sums
        if above is not None:
            u[0] = above
        if below is not None:
            u[-1] = below
        numpy.add(u[:-2, 1:-1], u[2:, 1:-1], out=sums)
        sums += u[1:-1, :-2]
        sums += u[1:-1, 2:]
        numpy.multiply(sums, 0.25, out=u[1:-1, 1:-1])
        return u[1], u[-2]

    def deviation(self, rounds):
        scale = (sum(map(math.cos, self.angles)) / 2) ** rounds
        return float(numpy.abs(self.rows - scale * self.wave())[1:-1].max())

def plate_rounds(plates):
    firsts = lasts = [None] * len(plates)
    while True:
        edges = [p.advance.remote(above, below) for p, above, below in zip(plates, [None, *lasts[:-1]], [*firsts[1:], None])]
        firsts, lasts = zip(*edges)
        ray.wait(list(firsts), num_returns=len(plates), fetch_local=False)
        yield

@ray.remote(num_cpus=0)
class Site:
    def __init__(self, me, count, size):
        self.count, self.round, self.total = count, 0, 0

    def advance(self, last_sum):
        self.total += last_sum
        self.round += 1
        return self.round

    def deviation(self, rounds):
        return abs(self.total - self.count * rounds * (rounds - 1) // 2)

def site_rounds(sites):
    last_sum = 0
    while True:
        last_sum = sum(ray.get([site.advance.remote(last_sum) for site in sites]))
        yield

steps, means = json.load(sys.stdin), []
figures, sys.stdout = sys.stdout, sys.stderr  # Ray prints warnings when it starts many actors
ray.init(_node_ip_address="127.0.0.1", include_dashboard=False, log_to_driver=False)
for s in steps:
    loop, count, warm, rounds = s["Loop"], s["Contexts"], 2, 0
    kind, advance = {"Plate": (Plate, plate_rounds), "Site": (Site, site_rounds)}[loop["Type"]]
    actors = [kind.remote(me, count, loop["Size"]) for me in range(count)]
    series = advance(actors)
    for _ in range(warm):
        next(series)
    begun = time.perf_counter()
    while time.perf_counter() - begun < loop["Seconds"]:
        next(series)
        rounds += 1
    means.append(1000 * (time.perf_counter() - begun) / rounds)
    deviations = ray.get([actor.deviation.remote(warm + rounds) for actor in actors])
    assert all(d <= 1e-9 for d in deviations), (loop, deviations)
    for actor in actors:
        ray.kill(actor)
print(json.dumps(means), file=figures)
`

// compareRounds measures loops that rewrite all their state in each round, and Ray's actors.
func (s *settings) compareRounds(ctx context.Context) error {
	objects, err := filepath.Abs("../testdata/rounds")
	if err != nil {
		return err
	}
	return s.compareSteps(ctx, loopSteps, s.ray(rayRounds), objects)
}
