package live

import (
	"context"
	"encoding/gob"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"farm/internal/base/wire/changes"
	ns "farm/internal/namespace"
)

// otherEnv is the environment variable that makes the test binary run cells for another
// process.
const otherEnv = "FARM_LIVE_TEST_OTHER"

func TestMain(m *testing.M) {
	flag.Parse()
	if flag.Lookup("test.bench").Value.String() == "" {
		changes.Verify()
	}
	if os.Getenv(otherEnv) != "" {
		if err := serveCells(os.Stdin, os.Stdout); err != nil {
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// aloneEnv is the environment variable that marks a process of inOwnProcess.
const aloneEnv = "FARM_LIVE_TEST_ALONE"

// inOwnProcess reports whether the test has a process to itself. If not, it runs the test in a new
// process with the given flags and takes over the result, and the caller must return.
func inOwnProcess(t *testing.T, flags ...string) bool {
	t.Helper()
	if os.Getenv(aloneEnv) != "" {
		return true
	}
	only := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	cmd := exec.CommandContext(t.Context(), os.Args[0], append(flags, "-test.v", "-test.run", only)...)
	cmd.Env = append(os.Environ(), aloneEnv+"=1")
	out, err := cmd.CombinedOutput()
	for line := range strings.Lines(string(out)) {
		fmt.Fprint(t.Output(), "| ", line) // the mark keeps the go command from reading these lines as results
	}
	if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()+" (") {
		t.Errorf("the test did not pass in its own process: %v", err)
	}
	return false
}

// cellAsked is a request to run a cell in a namespace, and cellGiven is the answer.
type cellAsked struct {
	Engine string
	Items  ns.Items
	Source string
}

type cellGiven struct {
	JSON, Value json.RawMessage
	Err         string
	Unkept      bool // it failed because a variable cannot be stored
	Delta       ns.Delta
	After       ns.Items
}

// serveCells runs each cell in a new live namespace with the items of the request.
func serveCells(in io.Reader, out io.Writer) error {
	dec, enc := gob.NewDecoder(in), gob.NewEncoder(out)
	for {
		var q cellAsked
		if err := dec.Decode(&q); err != nil {
			return err
		}
		if err := enc.Encode(runCold(q)); err != nil {
			return err
		}
	}
}

func runCold(q cellAsked) (a cellGiven) {
	l := New(LoadOptions{})
	defer l.Close()
	err := l.Restore(q.Items)
	var r ns.RunResult
	if err == nil {
		r, err = l.Run(context.Background(), ns.Run{Source: q.Source, Engine: q.Engine})
	}
	if err != nil {
		a.Err, a.Unkept = err.Error(), unkept(err)
	}
	a.JSON, a.Value, a.Delta, a.After = r.JSON, r.Value, r.Delta, l.Items()
	return a
}

// processPool contains processes that take turns. So no cell runs in the process that created
// its variables.
type processPool struct {
	enc  [2]*gob.Encoder
	dec  [2]*gob.Decoder
	turn int
}

func startOthers(t *testing.T) *processPool {
	t.Helper()
	o := &processPool{}
	for i := range o.enc {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), otherEnv+"=1")
		cmd.Stderr = os.Stderr
		in, err := cmd.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			in.Close()
			_ = cmd.Wait() // its error is that the input has ended
		})
		o.enc[i], o.dec[i] = gob.NewEncoder(in), gob.NewDecoder(out)
	}
	return o
}

func (o *processPool) run(t *testing.T, engine string, items ns.Items, src string) (a cellGiven) {
	t.Helper()
	o.turn = 1 - o.turn
	if err := o.enc[o.turn].Encode(cellAsked{engine, items, src}); err != nil {
		t.Fatal(err)
	}
	if err := o.dec[o.turn].Decode(&a); err != nil {
		t.Fatal(err)
	}
	return a
}
