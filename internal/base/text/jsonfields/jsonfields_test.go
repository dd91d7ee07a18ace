package jsonfields

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// generatedTypes returns the source of the structs T0, T1 and so on, with few names, so that these
// often collide.
func generatedTypes(r *rand.Rand, count int) string {
	const family = 5 // the structs of a family embed each other
	tags := []string{"", "", "", "", "-", "-,", "A", "B", "a", "x y", "1'st", ",string", "B,omitempty,string", "T1", ",embed", "B,embed"}
	name := func(i int) string { return string("Tt"[i%3/2]) + strconv.Itoa(i) }
	var b strings.Builder
	for i := range count {
		fmt.Fprintf(&b, "type %s struct {\n", name(i))
		first := i / family * family
		var fields []string
		for _, plain := range []string{"A", "B", "C", "a", "_"} {
			fields = append(fields, plain+" "+[]string{"int", "int", "*int", "Number"}[r.IntN(4)])
		}
		fields = append(fields, "Number", "number", "D *"+name(first+r.IntN(family)))
		for other := first; other < first+family; other++ {
			if other < i && r.IntN(2) == 0 {
				fields = append(fields, name(other))
			} else {
				fields = append(fields, "*"+name(other))
			}
		}
		for _, k := range r.Perm(len(fields))[:r.IntN(6)] {
			fmt.Fprintf(&b, "\t%s `json:%q`\n", fields[k], tags[r.IntN(len(tags))*r.IntN(2)])
		}
		fmt.Fprintf(&b, "}\n\nvar _ = add(%q, new(%s))\n", name(i), name(i))
	}
	return b.String()
}

// oracle is the rest of a program that prints the JSON of each struct. Each number in a struct is
// the path of its field.
const oracle = `package main

import (
	"encoding/json"
	"fmt"
	"reflect"
	"unsafe"
)

type Number int
type number int

func fill(v reflect.Value, path int64, depth int) {
	v = reflect.NewAt(v.Type(), unsafe.Pointer(v.UnsafeAddr())).Elem()
	switch {
	case v.Kind() == reflect.Int:
		v.SetInt(path)
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i), 10*path+int64(i)+1, depth+1)
		}
	case depth < 6 || v.Type().Elem().Kind() == reflect.Int:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), path, depth)
	}
}

func add(name string, v any) bool {
	fill(reflect.ValueOf(v).Elem(), 0, 0)
	j, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	fmt.Printf("%s %s\n", name, j)
	return true
}

func main() {}
`

// membersOf returns "key=value" for each member of an object, in order. It gives nested structs no
// value.
func membersOf(t *testing.T, object []byte) (members []string) {
	d := json.NewDecoder(bytes.NewReader(object))
	if _, err := d.Token(); err != nil {
		t.Fatal(err)
	}
	for d.More() {
		key, _ := d.Token() // Decode reports the error
		var value json.RawMessage
		if err := d.Decode(&value); err != nil {
			t.Fatal(err)
		}
		if value[0] == '{' || value[0] == 'n' {
			value = nil
		}
		members = append(members, fmt.Sprintf("%s=%s", key, []byte(value)))
	}
	return members
}

// predicted is membersOf for the fields of a struct.
func predicted[T comparable](fields []Field[T], isStruct func(T) bool) (members []string) {
	for _, f := range fields {
		var value string
		for _, i := range f.Path {
			value += strconv.Itoa(i + 1)
		}
		switch {
		case f.Fate != Shown:
			continue
		case isStruct(f.Type):
			value = ""
		case f.Quoted:
			value = strconv.Quote(value)
		}
		members = append(members, f.Key+"="+value)
	}
	return members
}

// Only a compiler can make structs with unexported, embedded and recursive fields, so the test runs
// a program.
func TestGeneratedStructsHaveTheFieldsOfEncodingJSON(t *testing.T) {
	tier.Gate(t)
	const count = 400
	declarations := generatedTypes(rand.New(rand.NewPCG(1, 2)), count)
	path := filepath.Join(t.TempDir(), "main.go")
	if err := os.WriteFile(path, []byte(oracle+declarations), 0o600); err != nil {
		t.Fatal(err)
	}
	run := exec.CommandContext(t.Context(), "go", "run", path)
	run.Stderr = t.Output()
	printed, err := run.Output()
	if err != nil {
		t.Fatal(err)
	}
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "", "package p; type Number int; type number int; func add(string, any) bool\n"+declarations, 0)
	if err != nil {
		t.Fatal(err)
	}
	pkg, err := (&types.Config{IgnoreFuncBodies: true}).Check("p", fset, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	isStruct := func(t types.Type) bool { return strings.ContainsAny(t.String(), "0123456789") }
	fates := map[Fate]int{}
	for line := range bytes.Lines(printed) {
		name, object, _ := bytes.Cut(line, []byte(" "))
		s := pkg.Scope().Lookup(string(name)).Type().Underlying().(*types.Struct)
		fields := OfChecked(s)
		if got, want := predicted(fields, isStruct), membersOf(t, object); !slices.Equal(got, want) {
			t.Errorf("%s %v\nhas %q\nwant %q", name, s, got, want)
		}
		for _, f := range fields {
			fates[f.Fate]++
		}
	}
	for fate := range Clashing + 1 {
		if fates[fate] == 0 {
			t.Errorf("no field has the fate %d", fate)
		}
	}
}

type (
	base  struct{ ID, Name int }
	left  struct{ base }
	right struct{ *base }
	tree  struct {
		*tree
		left
		right
		Name   int
		Size   *int `json:"size,string"`
		Odd    int  `json:"€"`
		Secret int  `json:"-"`
		cache  int
	}
)

func TestAliasIsTheKeyOfEncodingJSON(t *testing.T) {
	for _, name := range []string{"€", "Amount (€)", `a\b`, "Bob's", `say "x"`, "'a'", "é1_'", "F'", "x y", ""} {
		typ := reflect.StructOf([]reflect.StructField{{Name: "F", Type: reflect.TypeFor[int](), Tag: reflect.StructTag("json:" + strconv.Quote(name))}})
		j, err := json.Marshal(reflect.Zero(typ).Interface())
		f := Of(typ, Reflected)[0]
		if got := cmp.Or(f.Alias, f.Key) + "=0"; err != nil || got != membersOf(t, j)[0] {
			t.Errorf("the tag %s gives %s, and not %s; %v", name, got, j, err)
		}
	}
}

func TestFatesOfReflectedFields(t *testing.T) {
	var got []string
	for _, f := range All(reflect.TypeOf(tree{tree: nil, left: left{base{}}, right: right{nil}, cache: 0}), Reflected) {
		got = append(got, fmt.Sprint(f.Key, " ", f.Path, " ", []string{"shown", "skipped", "unexported", "shadowed", "clashing"}[f.Fate], " ", f.Rival, " ", f.Quoted))
	}
	want := []string{
		"ID [1 0 0] clashing [2 0 0] false", "Name [1 0 1] shadowed [3] false", "ID [2 0 0] clashing [1 0 0] false", "Name [2 0 1] shadowed [3] false",
		"Name [3] shown [] false", "size [4] shown [] true", "Odd [5] shown [] false", "Secret [6] skipped [] false", "cache [7] unexported [] false",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
