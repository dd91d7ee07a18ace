package jupyter

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/go-zeromq/zmq4"

	"farm/cmd/farm/internal/jupyter/protocol"
	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// endless is a cell that changes a, prints, and then runs until it is cancelled.
const endless = `import ("fmt"; "time")
a = 2
fmt.Println("running")
time.Sleep(time.Hour)`

func TestOutputAndErrors(t *testing.T) {
	tier.Gate(t)
	c := open(t)
	c.shows("import (\"fmt\"; \"os\")\nfmt.Println(\"out\")\n6 * 7", "out\n42")
	if o := c.run(`fmt.Fprint(os.Stderr, "err")`); o.outputs[0].Name != "stderr" || o.outputs[0].Text != "err" {
		t.Errorf("standard error arrives as %+v", o.outputs)
	}
	c.fails("%timeout 1h\nx := 1\ny := nope", "   3 | y := nope\n     |      ^ undefined: nope")
	c.run("func at(i int) int {\n\treturn []int{}[i]\n}")
	c.fails("x := 1\nat(x)", "index out of range", "return []int{}[i]", "   2 | at(x)")
	c.fails("x", "undefined: x")
	c.fails("\n// at is new.\nfunc at(i int) int {\n\n\treturn 1 / i\n}\nat(0)", "in at:\n   5 | \treturn 1 / i", "in the cell:\n   7 | at(0)")
	c.fails("type T struct{}\nfunc (T) M() { panic(1) }\nT{}.M()", "in T.M:\n   2 | func (T) M()")
	c.fails("fmt.Println(1)\n%nope", "no magic \"%nope\"; %help")
	c.fails("%timeout 50ms\nfor {}", "%timeout gives cells more time")
	c.fails(strings.Repeat(" ", 5<<20), "the limit is")

	first, second := c.submit("%timeout 1h\npanic(1)"), c.submit("z := 1")
	c.ends(first, "error")
	c.ends(second, "aborted")
	c.fails("z", "undefined: z")
	c.ends(c.send(c.shell, "execute_request", object{"code": 1}), "error")
	c.ends(c.send(c.shell, "unknown_request", nil), "error")
	if o := c.ends(c.send(c.shell, "execute_request", object{"code": "fmt.Println(1); 2", "silent": true}), "ok"); len(o.outputs) > 0 {
		t.Errorf("a silent cell shows %s", o.text())
	}
}

func TestInterrupt(t *testing.T) {
	tier.Gate(t)
	c := open(t)
	c.run("a := 1")
	for _, interrupt := range []func(){
		func() { c.ends(c.send(c.control, "interrupt_request", nil), "ok") },
		func() { check(t, c.process.Process.Signal(os.Interrupt)) },
	} {
		id := c.submitAndSee(endless)
		interrupt()
		c.ends(id, "error", "running\n", "interrupted: the cell was cancelled")
		c.shows("a", "1")
	}
	c.ends(c.send(c.control, "interrupt_request", nil), "ok") // no cell runs
	c.shows("a", "1")
}

func TestRestart(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.shows("a := 1", "")
	open(t).fails("a", "undefined: a") // a notebook of the same name in another folder
	c.kill()
	c.start()
	c.run("a", "Back in the namespace notebook-test-", "1 variable and 0 declarations", "\n1")

	// A restart cancels the running cell.
	c.submitAndSee(endless)
	c.shutDown(true)
	c.start()
	c.run("a", "\n1")

	c.run("%ns chosen\nb := 2")
	c.shutDown(true)
	c.start()
	c.run("b", "Back in the namespace chosen,", "\n2")
	c.shutDown(false)
	c.start()
	c.run("a", "notebook-test-", "\n1")
}

func TestBatchRunsAreEqualAndLeaveNothing(t *testing.T) {
	tier.Nightly(t)
	f := sharedFarm(t)
	var runs [2][]outcome
	for i := range runs {
		c := openNotebookOn(t, "", f.env()...)
		c.batch = true
		for _, code := range []string{
			"import (\"fmt\"; \"time\"; \"farm\")\nfor i := range 3 { fmt.Println(i); farm.Progress(1, 3); time.Sleep(100 * time.Millisecond) }",
			"xs := []int{1, 2}\nfunc f(x int) int { return x }\n%map ys = f xs", "%%px 2\n1",
		} {
			runs[i] = append(runs[i], c.run(code))
		}
		if len(must(f.Namespaces(t.Context(), "notebook-tmp-*"))(t)) != 4 {
			t.Error("the run has no temporary namespaces")
		}
		c.shutDown(false)
	}
	if !reflect.DeepEqual(runs[0], runs[1]) || len(runs[0][0].outputs) != 1 {
		t.Errorf("the outputs depend on time:\n%+v\n%+v", runs[0], runs[1])
	}
	if left := must(f.Namespaces(t.Context(), "notebook-tmp-*"))(t); len(left) > 0 {
		t.Errorf("%s remains", left[0].Name)
	}
}

func TestFloodOfOutput(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	printed := ""
	for _, m := range c.run(`import ("fmt"; "strings"); for range 1000 { fmt.Print(strings.Repeat("€", 1000)) }`, "shows only the first 1 MiB").outputs {
		if m.Name == "stdout" {
			printed += m.Text
		}
	}
	if printed != strings.Repeat("€", maxPrinted/len("€")) {
		t.Errorf("the notebook got %d bytes, or broken characters", len(printed))
	}
	id := c.submitAndSee(`for { fmt.Println("more") }`)
	c.send(c.control, "interrupt_request", nil)
	c.ends(id, "error", "interrupted")
	c.shows("1", "1")
}

func TestOutputJoinsWritesAndKeepsCharacters(t *testing.T) {
	var texts []any
	o := newOutput(func(_ string, content object) { texts = append(texts, content["text"]) }, 1, true)
	for _, b := range []byte("ab€") {
		if b == "€"[2] {
			o.flush(false)
		}
		o.writer("stdout").Write([]byte{b})
	}
	o.close()
	if want := []any{"ab", "€"}; !slices.Equal(texts, want) {
		t.Errorf("got %q, want %q", texts, want)
	}
}

func TestValuesOfACellAreLimited(t *testing.T) {
	var shown []string
	o := newOutput(func(_ string, content object) { shown = append(shown, content["data"].(object)["text/plain"].(string)) }, 1, true)
	for range 4 {
		o.display(object{"text/plain": strings.Repeat("x", maxDisplayed/2)})
	}
	if len(shown) != 3 || !strings.Contains(shown[2], "shows only the first 32 MiB") {
		t.Errorf("the output has %d messages", len(shown))
	}
}

func TestWrongSignatureRunsNothing(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	frames := must(protocol.NewCodec("other key").Encode(nil, "execute_request", nil, object{"code": "a := 1"}))(t)
	check(t, c.shell.Send(zmq4.NewMsgFrom(frames...)))
	c.fails("a", "undefined: a")
	if got := c.unread[idIn(frames[2])]; len(got) > 0 {
		t.Errorf("the kernel answered with %+v", got)
	}
}

func TestKilledLeader(t *testing.T) {
	tier.Nightly(t)
	f, c := sharedFarm(t), open(t)
	c.run("a := 1")
	check(t, f.Namespace("gate").Set(t.Context(), "Open", false))
	id := c.submit("import (\"farm\"; \"ns/gate\")\nfarm.Wait(gate.Open)\na++\na")
	for len(must(f.List(t.Context(), tasks.Filter{Namespace: "notebook-" + ownName(c.config), State: tasks.Queued}))(t)) == 0 {
		// Each request waits for the farm.
	}
	leader := must(f.PeekStatus(t.Context(), false))(t).Leader
	i := slices.IndexFunc(f.nodes.Nodes(), func(n localfarm.NodeAddresses) bool { return n.ID == leader })
	check(t, f.nodes.Kill(i))
	check(t, f.Namespace("gate").Set(t.Context(), "Open", true))
	c.ends(id, "ok", "2")
	c.shows("a", "2")
	check(t, f.nodes.Restart(t.Context(), i))
}

func TestKernelsShareALocalFarm(t *testing.T) {
	tier.Nightly(t)
	first, second := openNotebookOn(t, "first.ipynb"), newClient(t, "second.ipynb")
	second.dir = first.dir
	second.start()
	check(t, os.Mkdir(filepath.Join(first.dir, ".farm"), 0o700))
	first.run("a := 1")
	second.run("b := 2")
	first.shutDown(false) // stops the nodes
	second.shows("b", "2")
	second.shutDown(false)
}

func TestAbsentFarmIsTheErrorOfACell(t *testing.T) {
	tier.Nightly(t)
	c := openNotebookOn(t, "a.ipynb", "FARM_ADDR=nowhere")
	c.fails("1", "HOST:PORT")
	for _, m := range magics() {
		c.run("%help", m.synopsis())
	}
	c.shutDown(false)
}

func TestCompletionAndInspection(t *testing.T) {
	tier.Gate(t)
	c := open(t)
	c.run("type point struct{ X, Y int }\nvar größe point\n%%px 1\nremote := 1")
	ask := func(kind, code string) message {
		head, tail, _ := strings.Cut(code, "|")
		return c.ends(c.send(c.shell, kind, object{"code": head + tail, "cursor_pos": len([]rune(head))}), "ok").reply
	}
	for code, want := range map[string]string{
		`_ = "😀"; größe.|`:       "[X Y] 15 15",
		"%reset\ngrö| = point{}": "[größe] 7 10",
		"%plot line größe.X|":    "[X] 17 18",
		"1\n%p|":                 "[%plot %partial %push %pull] 2 4",
		"%%px\nremo|":            "[remote] 5 9",
	} {
		if m := ask("complete_request", code); fmt.Sprint(m.Matches, m.CursorStart, m.CursorEnd) != want {
			t.Errorf("%q: got %v at %d to %d, want %s", code, m.Matches, m.CursorStart, m.CursorEnd, want)
		}
	}
	contains(t, ask("inspect_request", "grö|ße").Data["text/plain"], "var größe point")
	contains(t, ask("inspect_request", "%un|do").Data["text/plain"], "take back")
	for code, want := range map[string]string{"%who": "complete", "%who\nfunc f() {": "incomplete", "%%px\n1": "incomplete", "%%px\n1\n": "complete"} {
		if got := c.outcome(c.send(c.shell, "is_complete_request", object{"code": code})).reply.Status; got != want {
			t.Errorf("%q is %s, want %s", code, got, want)
		}
	}
}

func TestUserExpressions(t *testing.T) {
	tier.Gate(t)
	c := open(t)
	expressions := object{"product": "n * 7", "unknown": "nothing", "panic": "1 / (n - 6)", "statement": "n = 0"}
	c.run("n := 1")
	for _, request := range []object{{"code": "n = 6"}, {"code": "", "silent": true}} {
		request["user_expressions"] = expressions
		o := c.ends(c.send(c.shell, "execute_request", request), "ok")
		answers := o.reply.Expressions
		if got := answers["product"]; got.Status != "ok" || got.Data["text/plain"] != "42" || len(o.outputs) > 0 || o.reply.Count != 2 {
			t.Errorf("%v has the outcome %+v", request, o)
		}
		for name, kind := range map[string]string{"unknown": "compile", "panic": "panic", "statement": "invalid"} {
			if got := answers[name]; got.Status != "error" || got.Ename != kind || len(got.Traceback) == 0 {
				t.Errorf("the answer to %s is %+v", name, got)
			}
		}
	}
	filter := tasks.Filter{Namespace: strings.Fields(c.run("%ns").text())[2], State: tasks.Failed}
	if failed := must(sharedFarm(t).List(t.Context(), filter))(t); len(failed) > 0 {
		t.Errorf("an expression has left the failed task %s", failed[0].ID)
	}
	c.run("%undo")
	c.shows("n", "1")
}

func TestRefusalsAndTheirAdvice(t *testing.T) {
	tier.Gate(t)
	c := open(t)
	c.run(`import ("net/url"; "sync")
type point struct{ mu sync.Mutex; X, y int; link url.URL; scale func(int) int }
factor, xs, points := 10, []int{1, 2, 3, 4}, []struct{ X, y int }{{1, 2}}
linked := []point{{X: 1, y: 2}}`)
	c.run("%save points points.csv\n%save linked linked.csv")
	for file, want := range map[string]string{"points.csv": "X,y\n1,2\n", "linked.csv": "X,y,link\n1,2,"} {
		if got := must(os.ReadFile(filepath.Join(c.dir, file)))(t); !strings.HasPrefix(string(got), want) {
			t.Errorf("%s has %q, want %q", file, got, want)
		}
	}
	c.run(`linked[0].link.User = url.User("ann")`)
	c.write("points.csv", "old")
	c.fails("%save linked points.csv", "lacks link.User.username", "%save --lossy")
	if got := must(os.ReadFile(filepath.Join(c.dir, "points.csv")))(t); string(got) != "old" {
		t.Errorf("the refused file has %q", got)
	}
	c.run("%save --lossy linked points.csv", "lacks link.User.username")

	c.fails("%push factor xs", `"%push factor" and "%push xs"`, `"%%px xs"`)
	c.run("%push factor\n%push xs")
	c.run("%%px\nfactor * xs[1]", "[3] 20")
	c.run("%%px xs\n1")
	c.run("%push factor xs")
}
