package live

import (
	"strings"
	"testing"

	ns "farm/internal/namespace"
)

// The description of a type lists its parts, and a decoder cannot find every part by itself. The
// os.File of cells has such a part. A value must load again wherever its type mentions one.
func TestTypesOfTheHostAreKept(t *testing.T) {
	const imports = "import (\"encoding/json\"; \"farm\"; \"farm/coord\"; \"io\"; \"os\")\n"
	kept := func(name, value, check string) keptCase {
		return keptCase{name, []string{imports + "var x any = " + value, check}, "true"}
	}
	runKeptCases(t, []keptCase{
		kept("file", "os.Stdout", "x == io.Writer(os.Stdout)"),
		kept("method value", "os.Stdout.Write", "_, err := x.(func([]byte) (int, error))(nil)\nerr == nil"),
		kept("method expression", "(*os.File).Write", "_, err := x.(func(*os.File, []byte) (int, error))(os.Stdout, nil)\nerr == nil"),
		kept("type argument", "coord.Mailbox[*os.File]{}", "_, ok := x.(coord.Mailbox[*os.File])\nok"),
		kept("pointer with a type argument", "&coord.Mailbox[*os.File]{}", "_, ok := x.(*coord.Mailbox[*os.File])\nok"),
		kept("declared generic type", "Box[*os.File]{v: os.Stdout}", "x.(Box[*os.File]).v == os.Stdout"),
		kept("private field", "struct{ f *os.File }{os.Stdout}", "x != nil"),
		kept("both names", "[]any{os.Stderr, os.Stdout.Write, Box[*os.File]{v: os.Stdout}, []*os.File{os.Stdout}}", "x.([]any)[0] == any(os.Stderr)"),
		kept("private state", "coord.Mailbox[*json.Decoder]{}", "_, ok := x.(coord.Mailbox[*json.Decoder])\nok"),
		kept("raw JSON", "Box[json.RawMessage]{v: []byte(`1`)}", "len(x.(Box[json.RawMessage]).v) == 1"),
		kept("method of raw JSON", "json.RawMessage(`1`).MarshalJSON", "x != nil"),
		kept("method of an encoder", "json.NewEncoder(os.Stdout).Encode", "x.(func(any) error)(1) == nil"),
		kept("task", "Box[farm.Task]{v: farm.Task{ID: `a`}}", "x.(Box[farm.Task]).v.ID == `a`"),
	})
}

// A cell cannot write the name of an unexported type of the standard library, but type inference
// and method values bring such a name into the stored value.
func TestUnexportedTypesOfTheLibraryAreKept(t *testing.T) {
	const prelude = `import "encoding/binary"
func boxed[V any](v V) any { return Box[V]{v: v} }
func getter[V any](v V) any { return func() V { return v } }
func private[V any](v V) any { return struct{ v V }{v} }
`
	kept := func(name, value, check, want string) keptCase {
		return keptCase{name, []string{prelude + "x := " + value, check}, want}
	}
	runKeptCases(t, []keptCase{
		kept("method value", "binary.LittleEndian.Uint16", "x([]byte{1, 2})", "513"),
		kept("promoted method", "binary.NativeEndian.Uint16", "x([]byte{1, 1})", "257"),
		kept("type argument", "boxed(binary.BigEndian)", "x != nil", "true"),
		kept("generic function", "getter(binary.BigEndian)", "x != nil", "true"),
		kept("private field", "private(binary.BigEndian)", "x == private(binary.BigEndian)", "true"),
	})
}

// The table of a unit describes each type once. The type in this interface is there only as a part
// of the variable's type.
func TestPartsOfLibraryTypesAreKeptInInterfaces(t *testing.T) {
	const cell = `import ("fmt"; "gonum.org/v1/gonum/mat")
d := mat.NewDense(1, 1, nil)
var raw any = d.RawMatrix()`
	runKeptCases(t, []keptCase{{"matrix", []string{cell, "d.Set(0, 0, 7)\nfmt.Sprint(raw)"}, `"{1 1 [7] 1}"`}})
}

// No other process could load these values, so their cells must fail.
func TestTypesThatCellsCannotImportAreRefused(t *testing.T) {
	l := newOn(t, ns.EngineVM, LoadOptions{})
	mustRun(t, l, `import ("encoding/json"; "text/template")
func nothing[V any]() {}
func instance[V any](V) func() { return nothing[V] }
func private[V any](v V) any { return struct{ v V }{v} }
func capture() func() bool { tree := template.New("").Tree; return func() bool { return tree == nil } }`)
	for value, says := range map[string]string{
		`instance(template.New("").Tree)`:          "text/template/parse.Tree",
		`private(template.New("").Tree)`:           "text/template/parse.Tree",
		`template.New("").Tree.Copy`:               "text/template/parse.Tree",
		`capture()`:                                "text/template/parse.Tree",
		`instance(json.UnmarshalTypeError{}.Type)`: "reflect.Type",
	} {
		_, err := run(t, l, "var x any = "+value)
		if err == nil || !strings.Contains(err.Error(), "cannot be kept") || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v, want a refusal that names %s", value, err, says)
		}
	}
}
