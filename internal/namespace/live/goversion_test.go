package live

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"go/types"
	"os"
	"reflect"
	"strings"
	"testing"

	"farm/internal/engine/typeinfo"
	"farm/internal/engine/typeinfo/packages"
	ns "farm/internal/namespace"
	"farm/internal/value/codec"
)

// Release 0.2, built with Go 1.26, has written the files of these tests in testdata, which must
// never change.

// versionCases use what differs between Go 1.26 and Go 1.27.
var versionCases = []struct {
	name, make, use, want string
	vmOnly                bool
}{
	{name: "named map", make: `type M map[string]int
func (m M) Sum() int { return m["a"] + m["b"] }
m := M{"a": 1, "b": 2}`, use: `m["c"] = 4
m.Sum() + len(m)`, want: `6`},
	{name: "changed structs in fields", make: `import ("encoding/json"; "compress/flate"; "archive/zip"; "bytes"; "strings"; "io")
func f() []int {
	type W struct { E json.Encoder; A int; D json.Decoder; B int; Z flate.Writer; C int; F [2]zip.File; U json.UnmarshalTypeError; N int }
	w := &W{A: 1, B: 2, C: 3, N: 4}
	w.E.SetIndent("x", "yy")
	w.D = *json.NewDecoder(strings.NewReader("5"))
	var n int
	w.D.Decode(&n)
	var b bytes.Buffer
	z, _ := flate.NewWriter(&b, 9)
	w.Z = *z
	w.Z.Write([]byte("abcdef"))
	w.Z.Close()
	text, _ := io.ReadAll(flate.NewReader(&b))
	w.F[1].Name, w.U.Field = "1234567", "12345678"
	return []int{w.A, w.B, w.C, w.N, n, len(text), len(w.F[1].Name), len(w.U.Field)}
}`, use: `f()`, want: `[1,2,3,4,5,6,7,8]`, vmOnly: true},
	{name: "encoder", make: `import ("encoding/json"; "bytes"; "fmt")
var b bytes.Buffer
enc := json.NewEncoder(&b)
enc.SetEscapeHTML(false)
enc.Encode("<")
enc.SetIndent("", " ")
var held any = json.NewEncoder(&b)`, use: `enc.Encode([]string{">"})
held.(*json.Encoder).Encode("&")
fmt.Sprintf("%T %s", enc, b.String())`, want: `"*json.Encoder \"<\"\n[\n \">\"\n]\n\"\\u0026\"\n"`},
	{name: "encoder after an error", make: `import ("encoding/json"; "os")
var closed *os.File
enc := json.NewEncoder(closed)
err := enc.Encode(1)`, use: `err != nil && enc.Encode(func() {}) == err`, want: `true`},
	{name: "raw message", make: `import ("encoding/json"; "fmt")
type T struct { R json.RawMessage; P *json.RawMessage }
var t T
err := json.Unmarshal([]byte("{\"R\": [1], \"P\": 2}"), &t)
var held any = []json.RawMessage{t.R}
var one any = t.R`, use: `_, text := one.(fmt.Stringer)
[]any{t, held.([]json.RawMessage), one.(json.RawMessage), text, fmt.Sprintf("%T %v", t.R, t.R)}`, want: `[{"R":[1],"P":2},[[1]],[1],false,"json.RawMessage [91 49 93]"]`},
	{name: "interfaces and errors of json", make: `import ("encoding/json"; "errors"; "time")
var m json.Marshaler = time.Unix(0, 0).UTC()
var u []json.Unmarshaler
var e *json.UnmarshalTypeError
byValue := json.UnmarshalTypeError{Field: "f"}
var d *json.Decoder`, use: `func field() string {
	var e *json.UnmarshalTypeError
	var v struct{ A int }
	errors.As(json.Unmarshal([]byte("{\"A\": true}"), &v), &e)
	return e.Field + e.Value
}
[]any{m.(time.Time), len(u), e == nil, byValue.Field, d == nil, field()}`, want: `["1970-01-01T00:00:00Z",0,true,"f",true,"Abool"]`},
	{name: "tags", make: "import \"encoding/json\"\ntype In struct{ N int }\n" +
		"type T struct { A int `json:\"Pay (£),omitempty\"`; B int `json:\"a'b\"`; C In `json:\"c,embed\"`; D []byte `json:\",format:hex\"`; E int `json:\"-,x\"` }\n" +
		"t := T{B: 2, D: []byte{1}}\nvar held any = struct{ A int `json:\"£\"` }{7}",
		use:  "a, _ := json.Marshal(t)\nb, _ := json.Marshal(held.(struct{ A int `json:\"£\"` }))\nstring(a) + string(b)",
		want: `"{\"B\":2,\"c\":{\"N\":0},\"D\":\"AQ==\",\"-\":0}{\"A\":7}"`},
	{name: "results with methods", make: `type C int
func (C) MarshalJSON() ([]byte, error) { return []byte("0"), nil }`,
		use: `[]any{C(1), "a\u2028", map[any]int{"a": 1}, map[*int]int{}}`, want: `[0,"a\u2028",[["a",1]],[]]`, vmOnly: true},
}

// releasedItems returns the namespaces that release 0.2 has stored, by engine and case.
func releasedItems(t *testing.T) (all map[string]ns.Items) {
	t.Helper()
	b, err := os.ReadFile("testdata/go1.26-items.json")
	if err == nil {
		err = json.Unmarshal(b, &all)
	}
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestResultsAndItemsOfGo126(t *testing.T) {
	released := releasedItems(t)
	onEngines(t, func(t *testing.T, engine string) {
		for _, x := range versionCases {
			if x.vmOnly && engine != ns.EngineVM {
				continue
			}
			t.Run(x.name, func(t *testing.T) {
				warm, cold := newOn(t, engine, LoadOptions{}), New(LoadOptions{})
				defer warm.Close()
				defer cold.Close()
				mustRun(t, warm, x.make)
				sameItems(t, released[engine+"/"+x.name], warm.Items())
				if err := cold.Restore(released[engine+"/"+x.name]); err != nil {
					t.Fatal(err)
				}
				for name, l := range map[string]*Loaded{"warm": warm, "restored": cold} {
					if r, err := run(t, l, x.use); err != nil || string(r.JSON) != x.want {
						t.Errorf("%s: %s %v, want %s", name, r.JSON, err, x.want)
					}
				}
			})
		}
	})
}

// The forms of a type that storedForms encodes.
const (
	formNilPointer = iota
	formZero
	formInInterface
)

// laterForms has the first form of each type that the releases refused. They also refused the forms
// after it.
var laterForms = map[string]int{
	"compress/flate.CorruptInputError": formInInterface, "encoding/hex.InvalidByteError": formInInterface,
	"encoding/json.InvalidUnmarshalError": formInInterface, "encoding/json.MarshalerError": formZero,
	"encoding/json.UnmarshalTypeError": formInInterface, "encoding/json.UnsupportedTypeError": formInInterface,
	"encoding/json.UnsupportedValueError": formZero, "io/fs.PathError": formInInterface,
	"net/url.Error": formInInterface, "net/url.EscapeError": formInInterface, "net/url.InvalidHostError": formInInterface,
	"regexp/syntax.Error": formInInterface, "regexp/syntax.ErrorCode": formInInterface,
}

// storedForms returns a line for each type of the standard library. It has a hash of the encodings
// of a nil pointer to the type and of its zero value, both in a variable of that type and in an
// interface. laterForms count as refused there, and each has a line of its own.
func storedForms(t *testing.T) string {
	t.Helper()
	var lines strings.Builder
	im := typeinfo.New()
	for _, path := range packages.Allowed {
		p, err := im.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range p.Scope().Names() {
			rt := compiledPackages().Type(path, name)
			if rt == nil {
				continue
			}
			static, hash := p.Scope().Lookup(name).Type(), sha256.New()
			held := reflect.Zero(reflect.SliceOf(rt)).Interface()
			for form, root := range []codec.Root{
				{Type: types.NewPointer(static), Value: reflect.New(reflect.PointerTo(rt)).Elem()},
				{Type: static, Value: reflect.New(rt).Elem()},
				{Type: types.Universe.Lookup("any").Type(), Value: reflect.ValueOf(&held).Elem()},
			} {
				units, err := codec.Encode([]codec.Root{root}, codec.Limits{})
				refused := err != nil
				if first, ok := laterForms[path+"."+name]; ok && form >= first {
					own := sha256.Sum256(fmt.Append(nil, units, refused))
					fmt.Fprintf(&lines, "%s.%s#%d %x\n", path, name, form, own[:4])
					units, refused = nil, true
				}
				fmt.Fprint(hash, units, refused)
			}
			fmt.Fprintf(&lines, "%s.%s %x\n", path, name, hash.Sum(nil)[:4])
		}
	}
	return lines.String()
}

func TestStoredFormsOfGo126(t *testing.T) {
	got := "\n" + storedForms(t)
	for _, file := range []string{"testdata/go1.26-types.txt", "testdata/go1.26-later-types.txt"} {
		want, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(want)) {
			if !strings.Contains(got, "\n"+line) {
				t.Errorf("the stored form of %s has changed", strings.Fields(line)[0])
			}
		}
	}
}

func TestRefusedPartsOfGo127(t *testing.T) {
	const prelude = "import (\"encoding/json\"; \"hash/maphash\")\n"
	onEngines(t, func(t *testing.T, engine string) {
		l := newOn(t, engine, LoadOptions{})
		for src, want := range map[string]string{
			"var \U00010D4A = 1":                          "Unicode 15.0",
			"json.DefaultOptionsV1()":                     "encoding/json.DefaultOptionsV1",
			"var o json.Options":                          "without the additions of encoding/json/v2",
			"json.RawMessage{}.IsValid()":                 "encoding/json.RawMessage.IsValid",
			"new(json.UnmarshalTypeError).Err":            "encoding/json.UnmarshalTypeError.Err",
			"json.Marshall(1)":                            "undefined: json.Marshall",
			"maphash.ComparableHasher[int]{}.Equal(1, 1)": "hash/maphash.ComparableHasher",
		} {
			if _, err := run(t, l, prelude+src); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %s", src, err, want)
			}
		}
	})
}

// The compiler of Go 1.27.5 crashes on these elements, so the cases with its answers lack them.
func TestInferenceForSelectors(t *testing.T) {
	onEngines(t, func(t *testing.T, engine string) {
		r := mustRun(t, newOn(t, engine, LoadOptions{}), "import \"slices\"\n[]func([]int) int{slices.Max}[0]([]int{6, 7})")
		if string(r.JSON) != "7" {
			t.Errorf("got %s", r.JSON)
		}
	})
	runKeptCases(t, []keptCase{
		{"function", []string{"func id[A any](a A) A { return a }\ns, f := struct{ F func([]int) int }{F: slices.Max}, Op(id)", "f(s.F([]int{6, 7}))"}, "7"},
		{"method", []string{"func (t T) Plus[N ~int](k N) N { return N(t.n) + k }\nops := []Op{T{n: 1}.Plus}", "ops[0](6)"}, "7"},
	})
}

func TestGenericMethodsAcrossCells(t *testing.T) {
	newTown(t).play(`
		lib> type T struct{ n int }; type U struct{ T }; t := T{n: 2}
		lib> func (t T) Times[N ~int | ~float64](k N) N { return N(t.n) * k }
		lib> func (t *T) later[A any](a A) func() A { return func() A { t.n++; return a } }
		lib> f, g := t.Times[float64], t.later("g"); f(1.5) => 3
		app> import "ns/lib"; []any{lib.t.Times(4), lib.f(2), lib.g(), lib.t.later(1)(), lib.U{n: 5}.Times[float64](0.5)} => [8,4,"g",1,2.5]
		app> import "ns/lib"; h := lib.t.Times[int] => !another namespace
		lib> type Of[A any] []A; func() Of[int] { return Of[int]{t.n} }() => [4]
		lib> func (t T) Times[N ~int | ~float64](k N) N { return k } => !T.Times is changed but f still holds a function of T.Times
		lib> func (t *T) later[A any](a A) func() A { return nil } => !T.later is changed but g still holds a function of T.later
		lib> type T struct{ extra string; n int }
		lib> []any{f(1), g(), t.n} => [2,"g",5]
		lib> { type L float64; var x any = t.Times[L]; _ = x }; f = nil
		lib> var x any; { type L int; x = t.later(L(1)) } => !declared inside a function
		lib> func (T) name[A any]() int { return 1 }; var y func() int; { type L int; y = t.name[L] } => !declared inside a function
		lib> func (t T) Times[N ~int | ~float64](k N) N { return -k }; t.Times(1) => -1`)
}

// encoding/json refuses these inputs, with errors whose types depend on the Go version.
// Clients send the tag as the key of such a field.
func TestCellsReadTheKeyOfATagWithASymbol(t *testing.T) {
	const sale = "type Sale struct { Amount int `json:\"Amount (€)\"` }\n"
	for _, j := range []string{`{"Amount":4}`, `{"Amount (€)":4}`} {
		onEngines(t, func(t *testing.T, engine string) {
			task := ns.TaskInfo{Results: map[string]ns.TaskResult{"a": {JSON: []byte(j)}}}
			r, err := newOn(t, engine, LoadOptions{}).Run(t.Context(), ns.Run{Task: task, Source: "import \"farm\"\n" + sale + "var s Sale\nfarm.Result(\"a\", &s)\ns.Amount"})
			if err != nil || string(r.JSON) != "4" {
				t.Errorf("the result %s gives %s, %v", j, r.JSON, err)
			}
		})
		const withMethod = sale + "type C int\nfunc (c *C) UnmarshalText([]byte) error { return nil }\nfunc F(s Sale) int { return s.Amount }"
		r, err := newOn(t, ns.EngineVM, LoadOptions{}).Run(t.Context(), ns.Run{Source: withMethod, Call: "F", Inputs: []json.RawMessage{[]byte(j)}})
		if err != nil || string(r.Results[0].JSON) != "4" {
			t.Errorf("the input %s gives %+v, %v", j, r.Results, err)
		}
	}
}

func TestArgumentsWithMethods(t *testing.T) {
	l := New(LoadOptions{})
	defer l.Close()
	mustRun(t, l, "type C int\nfunc (c *C) UnmarshalText([]byte) error { *c = 1; return nil }\n"+
		"type T struct { C C; N int `json:\",string\"` }\nfunc F(t T) int { return int(t.C) + t.N }")
	r, err := l.Run(t.Context(), ns.Run{Call: "F", Inputs: []json.RawMessage{[]byte(`{"C": "x", "N": 2}`)}})
	if err != nil || string(r.Results[0].JSON) != "3" {
		t.Errorf("got %+v, %v", r.Results, err)
	}
}
