package deploycheck

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
)

// The test generates histories of edits as Go source, because reflection cannot make named types.
// The program in testdata/oracle checks each version, and then decodes a filled value of each
// earlier version into it.
func TestCheckAgreesWithTheDecoder(t *testing.T) {
	tier.Gate(t)
	const historiesOfAProgram = 12 // each receiver searches all linked types
	for batch := range slices.Chunk(slices.Collect(seeds.Range(12, 96)), historiesOfAProgram) {
		var h histories
		for _, seed := range batch {
			h.generate(seed)
		}
		h.judge(t)
	}
}

// judge runs the oracle.
func (h *histories) judge(t *testing.T) {
	dir := t.TempDir()
	file, overlay := filepath.Join(dir, "versions.go"), filepath.Join(dir, "overlay.json")
	const head = "package main\n\nimport (\n\t\"container/list\"\n\t\"reflect\"\n\t\"sync\"\n\t\"time\"\n)\n\nvar _ = []any{list.List{}, sync.Mutex{}, time.Time{}}\n\nvar versions = []version{\n"
	replaced := succeeds(json.Marshal(map[string]any{"Replace": map[string]string{"testdata/oracle/versions.go": file}}))(t)
	for path, text := range map[string]string{file: head + strings.Join(h.versions, "") + "}\n", overlay: string(replaced)} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	out, err := exec.CommandContext(t.Context(), "go", "run", "-gcflags=-N -l", "-overlay", overlay, "./testdata/oracle").CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		name, _, _ := strings.Cut(string(out), ":")
		t.Fatalf("%v; the first wrong version and its ancestors:\n%s", err, h.ancestry(name))
	}
	var passed, refused int
	if _, err := fmt.Sscanf(string(out), "%d passed, %d refused", &passed, &refused); err != nil || min(passed, refused) < len(h.versions)/10 {
		t.Errorf("of %d versions, too few have passed or were refused: %v", len(h.versions), err)
	}
}

// histories has generated versions as elements of the oracle's list.
type histories struct {
	versions []string
	parents  []int
}

func (h *histories) ancestry(name string) (source string) {
	i := slices.IndexFunc(h.versions, func(v string) bool { return strings.Contains(v, fmt.Sprintf("%q", name)) })
	for ; i >= 0; i = h.parents[i] {
		source = h.versions[i] + source
	}
	return source
}

// generate adds a first version and its edits. A history continues after an allowed edit, and often
// after a doubtful one.
func (h *histories) generate(seed uint64) {
	const edits = 14
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), seed: seed}
	lineage := []program{g.program()}
	at := h.add(fmt.Sprintf("seed %d", seed), -1, "pass", lineage[0])
	for step := range edits {
		p := lineage[len(lineage)-1].clone()
		edit, want := g.edit(p)
		if g.IntN(10) == 0 {
			p, edit, want = pick(g, lineage), "rollback", ""
		}
		if edit == "" {
			continue
		}
		added := h.add(fmt.Sprintf("seed %d step %d %s", seed, step, edit), at, want, p)
		if want == "pass" || (want == "" && g.IntN(4) == 0) {
			at, lineage = added, append(lineage, p)
			g.isDoubtful = g.isDoubtful || want == ""
		}
	}
}

func (h *histories) add(name string, parent int, want string, p program) int {
	const format = "func() version {\n%s\treturn version{%q, %d, %q, reflect.TypeFor[%s](), []reflect.Type{reflect.TypeFor[%s]()}}\n}(),\n"
	h.versions = append(h.versions, fmt.Sprintf(format, p.source(), name, parent, want, p[receiver].name, p[held].name))
	h.parents = append(h.parents, parent)
	return len(h.versions) - 1
}

// program has structs. Each one mentions only itself and later ones.
type program []structType

// The roles of the structs. Each embedded one belongs to the struct before it.
const (
	receiver = iota
	baseOfReceiver
	nested
	baseOfNested
	inner
	held
	key
	roles
)

type structType struct {
	name   string
	fields []field
}

type field struct {
	name     string // empty if it is embedded
	wrap     string // such as "[]", or "map[key]" for a map with the struct key
	basic    string // or else role
	role     int
	isTagged bool
}

func (p program) clone() program {
	p = slices.Clone(p)
	for i := range p {
		p[i].fields = slices.Clone(p[i].fields)
	}
	return p
}

func (p program) source() string {
	var b strings.Builder
	for role, s := range slices.Backward(p) {
		fmt.Fprintf(&b, "\ttype %s struct{ ", s.name)
		if role == held {
			b.WriteString("isShape; ")
		}
		for _, f := range s.fields {
			typ, tag := f.basic, ""
			if typ == "" {
				typ = p[f.role].name
			}
			if f.isTagged {
				tag = " `farm:\"-\"`"
			}
			if f.wrap == orderedMap {
				typ += "]"
			}
			fmt.Fprintf(&b, "%s %s%s%s; ", f.name, strings.Replace(f.wrap, "key", p[key].name, 1), typ, tag)
		}
		b.WriteString("}\n")
	}
	return b.String()
}

type generator struct {
	*rand.Rand
	seed       uint64 // a part of each name, because the decoder finds the types of all histories
	names      int
	isDoubtful bool // the history has an edit after which the manual promises nothing
}

func pick[T any](g *generator, list []T) T { return list[g.IntN(len(list))] }

func (g *generator) name(prefix string) string {
	g.names++
	return fmt.Sprint(prefix, g.names, "_", g.seed)
}

var (
	numberTypes = strings.Fields("int8 int16 int32 int64 int uint8 uint16 uint32 uint64 float32 float64 time.Duration")
	basicTypes  = append(strings.Fields("string string bool time.Time"), numberTypes...)
	wider       = map[string]string{"int8": "int16", "int16": "float32", "int32": "int64", "int64": "int", "int": "float64",
		"uint8": "int16", "uint16": "uint32", "uint32": "int64", "float32": "float64"}
	wraps = []string{"", "", "", "[]", "*", "[2]", "map[string]", "map[int32]", "map[key]"}
)

// orderedMap is a further wrap, for a generic type whose pointers lead to its own field.
const orderedMap = "ordered["

func (g *generator) program() program {
	wraps := append([]string{orderedMap, orderedMap, orderedMap}, wraps...)
	p := make(program, roles)
	for role := range p {
		p[role].name = g.name("T")
		for range 1 + g.IntN(3) {
			p[role].fields = append(p[role].fields, g.field(role))
		}
	}
	add := func(role int, f ...field) { p[role].fields = append(p[role].fields, f...) }
	add(receiver, field{role: baseOfReceiver}, field{name: "Nested", wrap: pick(g, wraps), role: nested},
		field{name: "Any", basic: "shape"}, field{name: "Keys", wrap: "map[key]", basic: "bool"})
	add(nested, field{role: baseOfNested}, field{name: "Inner", wrap: pick(g, wraps), role: inner})
	add(inner, field{name: "Next", wrap: "*", role: inner}, field{name: "Lock", basic: "sync.Mutex"})
	// These fields can share their memory with others.
	add(receiver, field{name: "Current", wrap: "*", role: inner}, field{name: "List", basic: "list.List"})
	number := pick(g, numberTypes)
	for _, wrap := range []string{"[2]", "[]", "*"} {
		add(pick(g, []int{receiver, nested, baseOfNested, inner}), field{name: g.name("F"), wrap: wrap, basic: number})
	}
	return p
}

func (g *generator) field(role int) field {
	f := field{name: g.name("F"), basic: pick(g, basicTypes)}
	if role != key {
		f.wrap = pick(g, wraps)
	}
	return f
}

// edit changes a program. It returns the name of the edit and the verdict of the manual, or "" if
// it has changed nothing.
func (g *generator) edit(p program) (name, want string) {
	role := g.IntN(roles)
	if len(p[role].fields) == 0 {
		return "", ""
	}
	edit := pick(g, []func(program, int, int) (string, string){g.allowedEdit, g.allowedEdit, g.harmfulEdit, g.doubtfulEdit})
	name, want = edit(p, role, g.IntN(len(p[role].fields)))
	if g.isDoubtful {
		want = ""
	}
	return name, want
}

// isData reports whether a field is a stored one that no other type depends on.
func (f field) isData() bool { return strings.HasPrefix(f.name, "F") && !f.isTagged }

func (g *generator) allowedEdit(p program, role, i int) (name, want string) {
	s := &p[role]
	f := &s.fields[i]
	isOtherData := func(other field) bool { return other.isData() && other.name != f.name }
	switch choice := g.IntN(8); {
	case choice == 0:
		s.fields = append(s.fields, g.field(role))
		return "add", "pass"
	case choice == 1 && role != baseOfReceiver && role != held:
		s.name = g.name("T")
		return "rename type", "pass"
	case choice == 2:
		slices.Reverse(s.fields)
		return "reorder", "pass"
	case !f.isData():
	case choice == 3 && wider[f.basic] != "":
		f.basic = wider[f.basic]
		return "widen", "pass"
	case role == key:
	case role == baseOfNested && !slices.ContainsFunc(s.fields, isOtherData): // the decoder takes an empty struct for an ordinary field
	case choice == 4 && role != receiver:
		f.isTagged = true
		return "make a cache", "pass"
	case choice > 5 && (role == nested || role == baseOfNested):
		other := &p[nested+baseOfNested-role]
		other.fields = append(other.fields, *f)
		s.fields = slices.Delete(s.fields, i, i+1)
		return "move", "pass"
	default:
		*f = field{name: f.name, basic: "struct{}", isTagged: true}
		return "remove with its line", "pass"
	}
	return "", ""
}

func (g *generator) harmfulEdit(p program, role, i int) (name, want string) {
	s := &p[role]
	f := &s.fields[i]
	switch choice := g.IntN(5); {
	case choice == 0 && role == held:
		s.name = g.name("T")
		return "rename a held type", "fail"
	case !f.isData() && !f.isTagged:
		return "", ""
	case choice <= 1 || f.isTagged:
		s.fields = slices.Delete(s.fields, i, i+1)
		return "remove", "fail"
	case choice == 2:
		f.name = g.name("F")
		return "rename", "fail"
	case f.basic == "int8":
		f.basic = "string"
	default:
		f.basic = "int8"
	}
	return "change the type", "fail"
}

func (g *generator) doubtfulEdit(p program, role, i int) (name, want string) {
	s := &p[role]
	f := &s.fields[i]
	other := &p[pick(g, []int{receiver, baseOfReceiver, nested, baseOfNested})]
	isFree := !slices.ContainsFunc(other.fields, func(x field) bool { return x.name == f.name })
	switch choice := g.IntN(7); {
	case f.name == "":
		f.name = p[f.role].name
		return "name an embedded field", ""
	case choice == 0:
		*f = field{name: f.name, basic: "struct{}", isTagged: true}
		return "discard", ""
	case choice == 1:
		s.fields = slices.Delete(s.fields, i, i+1)
		return "drop", ""
	case f.basic == "", f.basic == "sync.Mutex", f.basic == "shape", f.basic == "list.List":
		return "", ""
	case choice == 2 && isFree:
		other.fields = append(other.fields, field{name: f.name, basic: pick(g, basicTypes)})
		return "repeat a name", ""
	case choice == 3 && isFree:
		other.fields = append(other.fields, *f)
		s.fields = slices.Delete(s.fields, i, i+1)
		return "move anywhere", ""
	case choice == 4 && role != key:
		f.wrap = strings.Replace(pick(g, wraps), "int32", pick(g, numberTypes), 1)
		return "wrap", ""
	}
	f.basic, f.isTagged = pick(g, basicTypes), false
	return "choose a type", ""
}
