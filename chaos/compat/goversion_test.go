package compat

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// buildVariant builds the farm command of this checkout with more flags.
func buildVariant(t *testing.T, flags ...string) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "farm")
	cmd := exec.CommandContext(t.Context(), "go", append(append([]string{"build", "-o", binary}, flags...), "farm/cmd/farm")...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return binary
}

// traveller declares a namespace with values whose form depends on the version of Go. Each call of
// step uses and changes all of them.
const traveller = `import ("bufio"; "bytes"; "compress/gzip"; "encoding/json"; "fmt"; "hash/crc32"; "io"; "math/rand"; "strings")
type M map[string]int
type W struct { E json.Encoder; N int; R json.RawMessage; U *json.UnmarshalTypeError }
var out, packed bytes.Buffer
w, m := &W{E: *json.NewEncoder(&out)}, M{}
w.E.SetIndent("", " ")
var held any = json.RawMessage("0")
lines := bufio.NewReader(strings.NewReader("a\nb\nc\nd\ne\nf\ng\nh\n"))
random, sum := rand.New(rand.NewSource(1)), crc32.NewIEEE()
func step() string {
	w.N++
	line, _ := lines.ReadString('\n')
	m[line] = random.Intn(100)
	w.E.Encode(m)
	w.R = append(held.(json.RawMessage), '1')
	held = w.R
	z := gzip.NewWriter(&packed)
	z.Write([]byte(line))
	z.Close()
	r, _ := gzip.NewReader(bytes.NewReader(packed.Bytes()))
	io.Copy(sum, r)
	return fmt.Sprintf("%d %v %T %v %q %d", w.N, m, held, w.R, out.String(), sum.Sum32())
}`

// TestMixedGoVersions moves namespaces between nodes of the last release, whose cells can have an
// older version of Go, and of this build. They must give the same results as namespaces that stay
// on the release.
func TestMixedGoVersions(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	m := startMixed(t)
	m.upgrade(newNode)

	route := []int{newNode, oldNode, newNode, oldNode}
	for _, engine := range []string{"ssa", "yaegi"} {
		start := func(namespace string) {
			_, err := m.Run(m.ctx, tasks.Task{Namespace: namespace + engine, Engine: engine, Source: traveller})
			m.must(err)
		}
		var want []string
		m.on(oldNode, func() {
			start("resident-")
			start("from-old-")
			for range route {
				i, err := m.Run(m.ctx, tasks.Task{Namespace: "resident-" + engine, Source: "step()"})
				m.must(err)
				want = append(want, string(i.Value))
			}
		})
		m.on(newNode, func() { start("from-new-") })
		for i, node := range route {
			m.on(node, func() {
				m.expect("from-old-"+engine, "step()", want[i])
				m.expect("from-new-"+engine, "step()", want[i])
			})
		}
		for _, client := range []string{m.old, current} {
			if out, err := m.command(client, "get", "from-new-"+engine, "m"); err != nil {
				t.Errorf("farm get: %v: %s", err, out)
			}
		}
	}
	m.compare()
}

// TestUnknownGoVersion runs a build in which a standard type differs from the stored one, as it can
// in a later Go version.
func TestUnknownGoVersion(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	const codec = "farm/internal/value/codec"
	binary := buildVariant(t, "-ldflags", fmt.Sprintf("-s -w -X '%s.privateLayouts=bytes.Buffer {}'", codec))
	ctx, cancel := context.WithTimeout(t.Context(), mixedLimit)
	defer cancel()
	nodes, err := localfarm.Start(ctx, localfarm.ClusterOptions{Open: true, Nodes: 1, Dir: t.TempDir(), Binary: binary})
	if err != nil {
		t.Fatal(err)
	}
	m := &mixed{t: t, ctx: ctx, nodes: nodes}
	defer func() { m.must(nodes.Stop()) }()
	m.Client, err = tasks.Options{Timeout: commandTimeout}.Dial(ctx, nodes.Addrs()...)
	m.must(err)
	defer func() { _ = m.Close() }()

	for _, engine := range []string{"vm", "yaegi"} {
		out, err := m.command(binary, "submit", "--engine", engine, "-c", "1 + 1")
		for _, want := range []string{runtime.Version(), "bytes.Buffer", "GOTOOLCHAIN="} {
			if err == nil || !strings.Contains(out, want) {
				t.Errorf("the refusal on %s lacks %q: %v: %s", engine, want, err, out)
			}
		}
	}

	mux := tasks.NewMux()
	tasks.Declare[int, int]("double", tasks.Task{}).Handle(mux, func(_ context.Context, n int) (int, error) { return 2 * n, nil })
	serving, stop := context.WithCancel(ctx)
	served := make(chan error)
	go func() { served <- m.Serve(serving, mux, tasks.WorkerOptions{}) }()
	defer func() { stop(); <-served }()
	for _, x := range []struct{ command, want string }{
		{"submit --handler double --json-input 21", "42"}, {"set data n 7", ""}, {"get data n", "7"}, {"status", "n1"},
	} {
		if out, err := m.command(binary, strings.Fields(x.command)...); err != nil || !strings.Contains(out, x.want) {
			t.Errorf("farm %s: %v: %s", x.command, err, out)
		}
	}
}
