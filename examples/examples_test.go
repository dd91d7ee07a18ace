package examples

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/localfarm"
)

// answers contains parts of the expected output. Independent programs computed them:
// examples/wordcount/plain, the test of examples/pi, examples/crawler-sim/plain, and awk
// for the log and the orders. The coefficients of examples/regression are the ones that
// generated its data. The numbers of values of the logistic map are well known.
var answers = []string{"broken.png: failed: broken.png is not a PNG picture", "waves11.png: 62 by 30, 2052dda8959c", `"Words": 481645`, `"Distinct": 5888`, `"Pi": 3.1414184`, "c0: 2762", "c3: 2199", "\n9592\n",
	"\"Pages\": 354,\n  \"Dead\": 33,\n  \"Words\": 49225,\n  \"Twice\": 0\n",
	"clean: order 1006: price \"n/a\"", "queue etl: 3 parked", "north 71.90\nsouth 98.05\nwest 81.50\n", "\"total 251.45\"", "load took 2 attempts",
	`strip2: "[86.6 73.7 61.7 `, "all 10006 keys in order", "weights after 60 rounds: [3.00 2.00 -1.00]", "after 1600 orders the accounts hold 100000",
	"/checkout          340      8 ", `"5000 rows: [3.00 2.00 -1.00]"`, `"5000"`, "\n624\t", "takes 4 values\nat r = 3.83 x takes 3 values\ncomputed before\n"}

// answersOfPrograms is like answers for the examples that need a kernel with a sandbox. The lengths of
// the cycles follow from the equations of Lotka and Volterra.
var answersOfPrograms = []string{" 100 0.1,63\n", " 100 0.2,45\n", "drew 20 pictures", "wrote 20 files", "\nthumbs/photos/album1/005.small.jpg\n",
	"lima     3 days  23.0\nall      9 days  15.0\n", "centre near 9.0", `stencil2: "[86.6 73.7 61.7 `}

func TestExamples(t *testing.T) {
	tier.Nightly(t)
	farm, err := localfarm.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "sh", "run.sh")
	cmd.Env = append(os.Environ(), "FARM="+farm)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	want := answers
	if !strings.Contains(string(out), "== no programs") || os.Getenv("FARM_TEST_TOOLS") == "required" {
		want = slices.Concat(want, answersOfPrograms)
	}
	for _, a := range want {
		if !strings.Contains(string(out), a) {
			t.Errorf("the output does not have %q", a)
		}
	}
	if t.Failed() {
		t.Logf("%s", out)
	}
}
