package chaos

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"farm/internal/released"
	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

var (
	// farmBinary is the path of the farm command, which TestMain builds.
	farmBinary string

	seed    = flag.Uint64("chaos.seed", seeds.Chosen(), "seed of the scenarios; 0: another each time")
	engine  = flag.String("chaos.engine", "", "yaegi or ssa; empty: by turns")
	store   = flag.String("chaos.log-store", "", "wal or boltdb; empty: by turns")
	rewrite = flag.Bool("chaos.write-fixture", false, "write testdata anew: only for a new format")
)

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(buildAndRun(m))
}

func buildAndRun(m *testing.M) int {
	dir, err := os.MkdirTemp("", "farm-chaos-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	if farmBinary, err = localfarm.Build(dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

func TestKilledNodes(t *testing.T) {
	tier.Sample(t)
	runScenarios(t, sample(t, "nodes", "kill-node", "kill-leader"))
}

func TestSampleOfScenarios(t *testing.T) {
	tier.Gate(t)
	tier.Sample(t)
	runScenarios(t,
		sample(t, "workers", "kill-machine", "kill-machine-leader"),
		sample(t, "files"),
		sample(t, "objects", "deploy-kill-leader"),
		sample(t, "majority"),
		sample(t, "transfers", "kill-handler-worker", "partition-leader"),
		sample(t, "loops"),
		sample(t, "pipelines"),
	)
}

func TestLoopsOfALargeGroup(t *testing.T) {
	tier.Nightly(t)
	sc := sample(t, "loops")
	sc.groupSize = 300
	runScenarios(t, sc)
}

func TestAllScenarios(t *testing.T) {
	tier.Nightly(t)
	runScenarios(t, Scenarios()...)
}

// sample returns a scenario with small jobs, and with the given faults, if there are any.
func sample(t *testing.T, name string, faults ...string) Scenario {
	t.Helper()
	sc, ok := Find(name)
	if !ok {
		t.Fatalf("there is no scenario %s", name)
	}
	sc.short = true
	if len(faults) > 0 {
		sc.Faults = faults
	}
	return sc
}

// runScenarios injects each fault of the scenarios once. Log stores and engines alternate, so that
// four consecutive seeds cover all combinations.
func runScenarios(t *testing.T, scenarios ...Scenario) {
	s := *seed
	if s == 0 {
		s = 1 + uint64(time.Now().UnixNano())%1_000_000
	}
	for i, sc := range scenarios {
		t.Run(sc.Name, func(t *testing.T) {
			// The scenarios wait most of the time, but two of them write gigabytes, which would
			// stall the others.
			if sc.Name != "catch-up" && sc.Name != "bare-majority" {
				t.Parallel()
			}
			t.Logf("to repeat: go test -tags slow ./chaos -run %s -chaos.seed %d", t.Name(), s)
			log := cmp.Or(*store, []string{"wal", "boltdb"}[(uint64(i)+s)%2])
			runs := cmp.Or(*engine, []string{"ssa", "yaegi"}[(uint64(i)/2+s/2)%2])
			report, err := sc.Run(t.Context(), RunOptions{Binary: farmBinary, Seed: s, LogStore: log, Engine: runs, Logf: t.Logf})
			switch {
			case errors.Is(err, released.ErrNoHistory):
				t.Skip(err)
			case report == nil:
				t.Fatal(err)
			case err != nil:
				t.Error(err)
			}
			for _, v := range report.Violations {
				t.Errorf("%s: %s", v.Promise, v.What)
			}
			if t.Failed() {
				t.Logf("kept in %s", report.Folder)
			}
		})
	}
}

// Every fault belongs to a scenario, and every name in a scenario is a fault.
func TestFaultsAreUsed(t *testing.T) {
	used := map[string]bool{}
	for _, s := range Scenarios() {
		used[s.lastFault] = true
		for _, f := range s.Faults {
			used[f] = true
			if _, ok := faults[f]; !ok {
				t.Errorf("scenario %s: there is no fault %s", s.Name, f)
			}
		}
	}
	for f := range faults {
		if !used[f] {
			t.Errorf("fault %s is in no scenario", f)
		}
	}
}

// TestWriteFixture writes testdata in today's format. It runs only with the flag
// -chaos.write-fixture.
func TestWriteFixture(t *testing.T) {
	if !*rewrite {
		t.Skip("writes testdata, with -chaos.write-fixture")
	}
	for _, log := range []string{"wal", "boltdb"} {
		c, err := startCluster(t.Context(), clusterOptions{dir: t.TempDir(), binary: farmBinary, logStore: log, nodes: 1})
		if err != nil {
			t.Fatal(err)
		}
		cl, err := c.dial(t.Context(), time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := cl.Namespace(fixtureNamespace).Exec(t.Context(), "n := 0\nfunc twice(x int) int { return 2 * x }"); err != nil {
			t.Fatal(err)
		}
		for i := range fixtureTasks {
			task := tasks.Task{ID: fmt.Sprintf("kept-task-%d", i), Namespace: fixtureNamespace, Source: "n++\nn"}
			if _, err := cl.Run(t.Context(), task); err != nil {
				t.Fatal(err)
			}
		}
		cl.Close()
		if err := c.stop(); err != nil {
			t.Fatal(err)
		}
		pack(t, "testdata/format-1-"+log+".tar.gz", c.nodes[0].dir)
	}
}

func pack(t *testing.T, to, dir string) {
	t.Helper()
	var b bytes.Buffer
	z, err := gzip.NewWriterLevel(&b, gzip.BestCompression)
	if err != nil {
		t.Fatal(err)
	}
	w := tar.NewWriter(z)
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || strings.HasSuffix(path, "LOCK") || strings.HasSuffix(path, "lock") {
			return err
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		name, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(content))}); err != nil {
			return err
		}
		_, err = w.Write(content)
		return err
	})
	if err == nil {
		err = w.Close()
	}
	if err == nil {
		err = z.Close()
	}
	if err == nil {
		err = os.WriteFile(to, b.Bytes(), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}
