package live

import (
	"bytes"
	"errors"
	"go/types"
	"reflect"
	"testing"

	"farm/internal/engine/typeinfo"
	"farm/internal/engine/typeinfo/packages"
	"farm/internal/engine/vm/stdlib"
	ns "farm/internal/namespace"
	"farm/internal/value/codec"
)

// TestStoredStandardValues stores values of standard types and uses them in a live
// namespace that was restored from the items.
func TestStoredStandardValues(t *testing.T) {
	for _, x := range []struct{ name, make, use, want string }{
		{"named zone", `import "time"
berlin, err := time.LoadLocation("Europe/Berlin")
at := time.Date(2024, 7, 1, 12, 0, 0, 0, berlin)`, `[]any{berlin.String(), at.Location() == berlin, time.Unix(0, 0).In(berlin).Format(time.RFC3339)}`,
			`["Europe/Berlin",true,"1970-01-01T01:00:00+01:00"]`},
		{"fixed zone", `import "time"
zone := time.FixedZone("X", -3630)`, `time.Unix(0, 0).In(zone).Format("15:04:05 MST")`, `"22:59:30 X"`},
		{"zones of every kind in a struct", `import "time"
type Office struct { Name string; Zone *time.Location }
offices := []Office{{"a", time.UTC}, {"b", time.Local}, {"c", nil}, {"d", time.FixedZone("", 60)}}`,
			`[]any{offices[0].Zone == time.UTC, offices[1].Zone == time.Local, offices[2].Zone == nil, offices[3].Zone.String()}`, `[true,true,true,""]`},
		{"math/rand", `import "math/rand"
r := rand.New(rand.NewSource(7))
want := rand.New(rand.NewSource(7))
r.Int(); want.Int()
next := want.Int63()`, `r.Int63() == next`, `true`},
		{"math/rand/v2", `import "math/rand/v2"
r := rand.New(rand.NewPCG(1, 2))
want := rand.New(rand.NewPCG(1, 2))
next := want.Uint64()`, `r.Uint64() == next`, `true`},
		{"bufio.Reader", `import ("bufio"; "strings")
r := bufio.NewReader(strings.NewReader("one\ntwo\nthree\n"))
first, _ := r.ReadString('\n')`, `second, _ := r.ReadString('\n')
first + second`, `"one\ntwo\n"`},
		{"bufio.Scanner", `import ("bufio"; "strings")
sc := bufio.NewScanner(strings.NewReader("one two three"))
sc.Split(bufio.ScanWords)
sc.Scan()`, `sc.Scan()
sc.Text()`, `"two"`},
		{"bufio.Scanner of lines", `import ("bufio"; "strings")
sc := bufio.NewScanner(strings.NewReader("one\ntwo\nthree"))
sc.Scan()`, `sc.Scan()
sc.Text()`, `"two"`},
		{"csv.Reader", `import ("encoding/csv"; "strings")
r := csv.NewReader(strings.NewReader("a,b\n1,2\n3,4\n"))
head, err := r.Read()`, `rest, _ := r.ReadAll()
rest`, `[["1","2"],["3","4"]]`},
		{"csv.Writer to a buffer", `import ("encoding/csv"; "bytes")
var buf bytes.Buffer
w := csv.NewWriter(&buf)
w.Write([]string{"a", "b"})`, `w.Write([]string{"1", "2"})
w.Flush()
buf.String()`, `"a,b\n1,2\n"`},
		{"json.Encoder", `import ("encoding/json"; "strings")
var out strings.Builder
enc := json.NewEncoder(&out)
enc.SetIndent("", " ")
enc.Encode([]int{1})`, `enc.Encode(2)
out.String()`, `"[\n 1\n]\n2\n"`},
		{"tabwriter", `import ("text/tabwriter"; "bytes"; "fmt")
var buf bytes.Buffer
w := tabwriter.NewWriter(&buf, 0, 8, 1, ' ', 0)
fmt.Fprintln(w, "a\tb")`, `fmt.Fprintln(w, "long\tc")
w.Flush()
buf.String()`, `"a    b\nlong c\n"`},
		{"hashes", `import ("crypto/sha256"; "hash/fnv"; "io")
a, b := sha256.New(), fnv.New64a()
io.WriteString(a, "ab"); io.WriteString(b, "ab")`, `io.WriteString(a, "c"); io.WriteString(b, "c")
a.Sum(nil)[0] == 0xba && b.Sum64() == 0xe71fa2190541574b`, `true`},
		{"keyed hash and checksum", `import ("crypto/hmac"; "crypto/sha256"; "hash/crc32"; "io"; "fmt")
a, b := hmac.New(sha256.New, []byte("k")), crc32.NewIEEE()
io.WriteString(a, "ab"); io.WriteString(b, "ab")`, `io.WriteString(a, "c"); io.WriteString(b, "c")
fmt.Sprintf("%x %x", a.Sum(nil)[:3], b.Sum32())`, `"342e51 352441c2"`},
		{"strings.Replacer", `import "strings"
a, b := strings.NewReplacer("a", "b"), strings.NewReplacer("a", "bc")
c, d := strings.NewReplacer("ab", "c"), strings.NewReplacer("ab", "c", "d", "e")
e := strings.NewReplacer("ab", "c")
a.Replace("x") + b.Replace("x") + c.Replace("x") + d.Replace("x")`, `a.Replace("aab") + " " + b.Replace("aa") + " " + c.Replace("abd") + " " + d.Replace("abd") + " " + e.Replace("ab")`, `"bbb bcbc cd ce c"`},
		{"contexts", `import "context"
ctx := context.Background()
todo := context.TODO()`, `ctx == context.Background() && todo == context.TODO()`, `true`},
		{"errors of files", `import ("os"; "fmt"; "errors"; "io/fs")
err := fmt.Errorf("x: %w", os.ErrNotExist)`, `errors.Is(err, os.ErrNotExist) && errors.Is(err, fs.ErrNotExist)`, `true`},
		{"standard types in interfaces", `import ("net/url"; "image/color"; "net/netip"; "fmt")
_, err := url.Parse(":")
var c color.Color = color.Gray{7}
var a any = netip.MustParseAddr("192.0.2.1")`, `[]any{err.(*url.Error).Op, c, a, fmt.Sprintf("%T", c)}`, `["parse",{"Y":7},"192.0.2.1","color.Gray"]`},
		{"error variables of packages", `import ("bufio"; "compress/gzip")
a, b := gzip.ErrHeader, bufio.ErrTooLong`, `a == gzip.ErrHeader && b == bufio.ErrTooLong`, `true`},
		{"parts of a URL", `import "net/url"
u, err := url.Parse("https://me:pw@example.org/a?b=c")`, `[]any{u.Host, u.User.Username(), u.Query().Get("b")}`, `["example.org","me","c"]`},
	} {
		t.Run(x.name, func(t *testing.T) {
			l := New(LoadOptions{})
			defer l.Close()
			mustRun(t, l, x.make)
			cold := New(LoadOptions{})
			defer cold.Close()
			if err := cold.Restore(l.Items().Clone()); err != nil {
				t.Fatal(err)
			}
			for n, l := range map[string]*Loaded{"warm": l, "restored": cold} {
				if r, err := run(t, l, x.use); err != nil || string(r.JSON) != x.want {
					t.Errorf("%s: %s %v, want %s", n, r.JSON, err, x.want)
				}
			}
			sameValues(t, l.Items(), cold.Items())
		})
	}
}

// TestStoredOutput stores writers to the output of a cell. In the next cell, they write to
// the output of that cell.
func TestStoredOutput(t *testing.T) { onEngines(t, storedOutput) }

func storedOutput(t *testing.T, engine string) {
	l := newOn(t, engine, LoadOptions{})
	defer l.Close()
	mustRun(t, l, `import ("encoding/csv"; "os"; "io")
w := csv.NewWriter(os.Stdout)
w.Write([]string{"a", "b"})
w.Flush()
out := os.Stderr
var plain io.Writer = os.Stdout`)
	var stdout, stderr bytes.Buffer
	cold := New(LoadOptions{Stdout: &stdout, Stderr: &stderr})
	defer cold.Close()
	if err := cold.Restore(l.Items().Clone()); err != nil {
		t.Fatal(err)
	}
	mustRun(t, cold, `w.Write([]string{"c", "d"})
w.Flush()
io.WriteString(plain, "e")
out.WriteString("f")`)
	if stdout.String() != "c,d\ne" || stderr.String() != "f" {
		t.Errorf("%q, %q", &stdout, &stderr)
	}
	if j, _, err := ns.GetJSON(cold.Items(), "out"); err != nil || string(j) != "{}" {
		t.Errorf("%s %v", j, err)
	}
}

// TestUnkeepableBeforeTheCellRuns checks that a cell is refused before it runs if one of
// its variables cannot be stored. The error contains the position and a remedy, and the
// remedy works.
func TestUnkeepableBeforeTheCellRuns(t *testing.T) {
	const any = ": use it inside a function or a block { … }, or set it to nil before the cell ends"
	for _, x := range []struct{ src, want string }{
		{"c := make(chan int)", "2:1: c cannot be kept: it is a channel" + any},
		{"var c, d = 1, make(chan int)", "2:8: d cannot be kept: it is a channel" + any},
		{"type C chan int\nc := make(C)", "3:1: c cannot be kept: it is a channel" + any},
		{"c := make(chan int)\nc = nil", ""},
		{"c := make(chan int)\nfunc stop() { c = nil }\nstop()", ""},
		{"{ c := make(chan int); _ = c }", ""},
		{"var c chan int", ""},
		{"import \"text/template\"\ntm, err := template.New(\"a\").Parse(\"b\")", "3:1: tm cannot be kept: it is a *template.Template, whose state is private" + any},
		{"import \"text/template\"\nvar x any = template.New(\"a\")", "3:5: x cannot be kept: it is a *template.Template, whose state is private" + any},
		{"import \"time\"\ntick := time.NewTicker(1)", "3:1: tick cannot be kept: it is a *time.Ticker, whose state is private" + any},
		{"import \"sync\"\nvar mu sync.Mutex\nmu.Lock()", "4:1: mu cannot be kept: it is a locked mutex: unlock it before the cell ends"},
		{"import \"sync\"\nvar mu sync.Mutex\n(mu.Lock())", "4:2: mu cannot be kept: it is a locked mutex: unlock it before the cell ends"},
		{"import \"sync\"\nvar mu sync.Mutex\n(mu.Lock())\n(mu.Unlock())", ""},
		{"import \"sync\"\nvar mu sync.Mutex\nmu.Lock()\nmu.Unlock()", ""},
		{"import \"sync\"\nvar mu sync.Mutex\nmu.Lock()\ndefer mu.Unlock()", ""},
		{"type N struct { C chan int; V int }\nn := N{V: 1}\nn.C = make(chan int)", "4:1: n.C cannot be kept: it is a channel" + any},
		{"type N struct { C chan int; V int }\nn := N{V: 1}\nn.C = make(chan int)\nfunc (n *N) stop() { n.C = nil }\nn.stop()", ""},
		{"type N struct { C chan int; V int }\nns := map[string][]*N{\"a\": {{nil, 1}, {make(chan int), 2}}}", "3:1: ns[\"a\"][1].C cannot be kept: it is a channel" + any},
		{"import \"sync\"\nvar m sync.Map\nm.Store(1, 2)", "3:5: m cannot be kept: it is a sync.Map, whose state is private" + any},
		{"import \"sync\"\npool := sync.Pool{}", "3:1: pool cannot be kept: it is a sync.Pool, whose state is private" + any},
		{"var c chan int\nd := c", ""},
		{"import \"context\"\nctx, cancel := context.WithCancel(context.Background())\ncancel()", "3:1: ctx cannot be kept: it is part of a context that can be cancelled" + any},
		{"import \"context\"\nctx := context.Background()", ""},
		{"package main\nvar done = make(chan bool)\nfunc main() { println(1) }", "2:5: done cannot be kept: it is a channel" + any},
	} {
		src := "print(1)\n" + x.src
		if x.src[:3] == "pac" {
			src = x.src
		}
		var out bytes.Buffer
		l := New(LoadOptions{Stderr: &out})
		_, err := run(t, l, src)
		if text(err) != x.want {
			t.Errorf("%s:\n got %v\nwant %s", x.src, err, x.want)
		}
		if x.want != "" && out.Len() > 0 {
			t.Errorf("%s: it ran", x.src)
		}
		l.Close()
	}
}

// TestUnkeepableIsRight checks the types of all packages. A type may count as unkeepable
// only if the codec refuses a variable with a pointer to such a value.
func TestUnkeepableIsRight(t *testing.T) {
	im := typeinfo.New()
	for _, path := range packages.Allowed {
		p, err := im.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range p.Scope().Names() {
			o, ok := p.Scope().Lookup(n).(*types.TypeName)
			rt := stdlib.Std().Type(path, n)
			if !ok || rt == nil || rt.Kind() != reflect.Struct {
				continue
			}
			pt := types.NewPointer(o.Type())
			v := reflect.New(reflect.PointerTo(rt)).Elem()
			v.Set(reflect.New(rt))
			_, err := codec.Encode([]codec.Root{{Name: "x", Type: pt, Value: v}}, codec.Limits{})
			if reason := codec.UnstorableReason(pt); reason != "" && err == nil {
				t.Errorf("%s.%s: %s, but it is kept", path, n, reason)
			} else if _, refused := errors.AsType[*codec.UnserializableError](err); refused && reason == "" {
				t.Logf("%s.%s is refused when the cell has run: %v", path, n, err)
			}
		}
	}
}
