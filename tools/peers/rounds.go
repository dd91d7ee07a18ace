package main

import (
	"context"
	"path/filepath"
)

// loopSteps run the objects of cmd/farm/internal/bench/testdata/rounds in loops.
var loopSteps = []step{
	{title: "heat: a round of a stencil on 64 MiB", Contexts: 8, Loop: &timedLoop{Type: "Plate", Size: 512, extraTurns: 2}},
	{title: "heat-cell: the same on 4 MiB, as a cell", Contexts: 8, Loop: &timedLoop{Type: "Plate", Cell: "plate.cell", Size: 128}},
	{title: "sum: an all-reduce of one number", Contexts: 8, Loop: &timedLoop{Type: "Site"}},
	{title: "sum-cell: the same as a cell", Contexts: 8, Loop: &timedLoop{Type: "Site", Cell: "site.cell"}},
	{title: "shuffle: 8 KiB from each context to each", Contexts: 8, Loop: &timedLoop{Type: "Shuffle", Size: 1024}},
	{title: "ring-64k: 64 KiB to both neighbours", Contexts: 8, Loop: &timedLoop{Type: "Ring", Size: 8192}},
	{title: "ring-1m: 1 MiB to both neighbours", Contexts: 8, Loop: &timedLoop{Type: "Ring", Size: 131_072}},
	{title: "weights: 4 MB from one context to all", Contexts: 8, Loop: &timedLoop{Type: "Weights", Size: 500_000}},
	{title: "ring-64: ring-64k in 64 contexts", Contexts: 64, Loop: &timedLoop{Type: "Ring", Size: 8192}},
	{title: "shuffle-64: 1 KiB from each of 64 contexts to each", Contexts: 64, Loop: &timedLoop{Type: "Shuffle", Size: 128, extraTurns: 4}},
	{title: "sum-80: sum in 80 contexts", Contexts: 80, Loop: &timedLoop{Type: "Site"}},
	{title: "sum-cell-80: the same as a cell", Contexts: 80, Loop: &timedLoop{Type: "Site", Cell: "site.cell"}},
	{title: "heat-stored: heat with a store in each round", Contexts: 8, Loop: &timedLoop{Type: "Plate", Size: 512, StoresEachTask: true}},
	{title: "sum-stored: sum with a store in each round", Contexts: 8, Loop: &timedLoop{Type: "Site", StoresEachTask: true}},
}

// timedLoop is a loop that runs for some seconds. Its figure is the mean time of a round.
type timedLoop struct {
	// Type is the type of the objects. Cell, if set, is a file with a cell that runs in its place.
	Type, Cell string
	// Size is the number of rows of a Plate, or of floats in a message. compareRounds sets Seconds.
	Size, Seconds  int
	WithoutRay     bool // Ray's figure is 0
	StoresEachTask bool // as with --store-every 1ms

	// The loop runs for 1+extraTurns times -loop-seconds. A loop whose first round or store is slow
	// needs more time.
	extraTurns int
}

// rayRounds does with Ray's actors what the loops do. The driver passes only references from one
// actor to the next, and waits once in each round.
const rayRounds = `
import json, math, sys, time
import numpy, ray

WAVES = 5

class Plate:
    def __init__(self, me, count, height):
        self.angles = WAVES * math.pi / (count * height + 1), WAVES * math.pi / (4 * height - 1)
        self.lines = numpy.arange(me * height, (me + 1) * height + 2), numpy.arange(4 * height)
        self.rows = self.wave()
        self.sums = numpy.empty_like(self.rows[1:-1, 1:-1])

    def wave(self):
        return numpy.outer(*(numpy.sin(angle * line) for angle, line in zip(self.angles, self.lines)))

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
    advances = [p.advance.options(num_returns=2) for p in plates]
    firsts = lasts = [None] * len(plates)
    while True:
        edges = [a.remote(above, below) for a, above, below in zip(advances, [None, *lasts[:-1]], [*firsts[1:], None])]
        firsts, lasts = zip(*edges)
        ray.wait(list(firsts), num_returns=len(plates), fetch_local=False)
        yield [()] * len(plates)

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
        yield [()] * len(sites)

def routes(kind, me, count):
    """Returns the label and the receivers of each block that an actor sends in a round."""
    if kind == "Weights":
        return [(0, range(count))] if me == 0 else []
    receivers = range(count) if kind == "Shuffle" else [(me - 1) % count, (me + 1) % count]
    return [(1000 * me + to, [to]) for to in receivers]

class Mailbox:
    def __init__(self, kind, me, count, size):
        self.steps, self.round, self.total = numpy.arange(size, dtype=float), 0, 0
        self.sends = [label for label, _ in routes(kind, me, count)]
        self.gets = [label for sender in range(count) for label, receivers in routes(kind, sender, count) if me in receivers]

    def advance(self, *blocks):
        """Returns a sign that the call has ended, and then the new blocks."""
        self.total += sum(block[-1] for block in blocks)
        self.round += 1
        sent = [self.steps + (self.round + label) for label in self.sends]
        return [None, *sent] if sent else None

    def deviation(self, rounds, *blocks):
        want = sum(rounds * (rounds + 1) // 2 + rounds * (label + len(self.steps) - 1) for label in self.gets)
        return abs(self.total + sum(block[-1] for block in blocks) - want)

def block_rounds(kind, actors):
    sends = [routes(kind, me, len(actors)) for me in range(len(actors))]
    advances = [actor.advance.options(num_returns=1 + len(s)) for actor, s in zip(actors, sends)]
    inboxes = [[] for _ in actors]
    while True:
        results = [advance.remote(*inbox) for advance, inbox in zip(advances, inboxes)]
        inboxes = [[] for _ in actors]
        for result, s in zip(results, sends):
            for i, (_, receivers) in enumerate(s, 1):
                for to in receivers:
                    inboxes[to].append(result[i])
        ray.get([result[0] if s else result for result, s in zip(results, sends)])
        yield inboxes

@ray.remote(num_cpus=0)
class Host:
    """An actor is slow to start, so it serves one loop after the other."""

    def fill(self, kind, *args):
        simple = {"Plate": Plate, "Site": Site}
        self.part = simple[kind](*args) if kind in simple else Mailbox(kind, *args)

    def advance(self, *args):
        return self.part.advance(*args)

    def deviation(self, *args):
        return self.part.deviation(*args)

def start(kind, actors):
    """Returns a series of rounds. Each yields the blocks that the actors have not yet got."""
    simple = {"Plate": plate_rounds, "Site": site_rounds}
    return simple[kind](actors) if kind in simple else block_rounds(kind, actors)

steps, means, hosts = json.load(sys.stdin), [], []
figures, sys.stdout = sys.stdout, sys.stderr  # Ray prints warnings when it starts many actors
ray.init(_node_ip_address="127.0.0.1", include_dashboard=False, log_to_driver=False)
for s in steps:
    loop, count, warm, rounds = s["Loop"], s["Contexts"], 2, 0
    if loop["WithoutRay"]:
        means.append(0)
        continue
    hosts += [Host.remote() for _ in range(count - len(hosts))]
    actors = hosts[:count]
    ray.get([actor.fill.remote(loop["Type"], me, count, loop["Size"]) for me, actor in enumerate(actors)])
    series = start(loop["Type"], actors)
    for _ in range(warm):
        next(series)
    begun = time.perf_counter()
    while time.perf_counter() - begun < loop["Seconds"]:
        inboxes = next(series)
        rounds += 1
    means.append(1000 * (time.perf_counter() - begun) / rounds)
    deviations = ray.get([actor.deviation.remote(warm + rounds, *inbox) for actor, inbox in zip(actors, inboxes)])
    assert all(d <= 1e-9 for d in deviations), (loop, deviations)
print(json.dumps(means), file=figures)
`

// compareRounds measures loops that rewrite all their state in each round, and Ray's actors.
func (s *settings) compareRounds(ctx context.Context) error {
	objects, err := filepath.Abs("../../cmd/farm/internal/bench/testdata/rounds")
	if err != nil {
		return err
	}
	for _, x := range loopSteps {
		x.Loop.Seconds = s.loopSeconds * (1 + x.Loop.extraTurns)
		x.Loop.WithoutRay = x.Contexts > s.rayActors
	}
	return s.compareSteps(ctx, loopSteps, s.ray(rayRounds), objects)
}
