package compat

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// typeMaker generates the source of Go types, of their values, and of functions that show all
// details of a value.
type typeMaker struct {
	*rand.Rand
	tame   bool // only values that every way carries
	names  int
	basics int // number of basic types so far; they take turns
	source strings.Builder
}

type madeType struct {
	text  string
	value func() string // returns a random expression
	show  string        // name of a function
}

const roadImports = `import ("fmt"; "math"; "sort"; "strings"; "time")
func usesImports() { _, _, _ = math.Pi, time.UTC, sort.Strings }
`

// basicTypes has the types without generated parts. The first value of each is tame.
var basicTypes = []struct {
	text, show string
	values     []string
}{
	{"float64", `fmt.Sprint(v, v/8)`, []string{"0.1", "100", "math.NaN()", "math.Inf(-1)", "math.Copysign(0, -1)", "1e300"}},
	{"string", `fmt.Sprintf("%q", v)`, []string{`"<é>"`, `""`, `"a\xff\x00"`, `"\xc3"`, `"NaN"`}},
	{"int64", `fmt.Sprint(v, v/8)`, []string{"100", "0", "1<<53 + 1", "-1 << 63"}},
	{"[]byte", `fmt.Sprint(v == nil, v)`, []string{`[]byte{0, 255, 7}`, "nil", "[]byte{}"}},
	{"time.Time", `v.Format(time.RFC3339Nano)`, []string{"time.Unix(1700000000, 5).UTC()", "time.Time{}", `time.Unix(9, 0).In(time.FixedZone("", 7200))`, "time.Unix(1<<40, 0).UTC()"}},
	{"uint64", `fmt.Sprint(v)`, []string{"3", "1<<64 - 1", "1 << 63"}},
	{"float32", `fmt.Sprint(v, v/8)`, []string{"0.1", "3", "math.Inf(1)", "1e-45"}},
	{"bool", `fmt.Sprint(v)`, []string{"true", "false"}},
	{"time.Duration", `v.String()`, []string{"1500", "1<<62 + 1"}},
	{"int8", `fmt.Sprint(v)`, []string{"-128", "127"}},
}

func (m *typeMaker) name(prefix string) string {
	m.names++
	return fmt.Sprint(prefix, m.names)
}

func (m *typeMaker) finish(text, showBody string, value func() string) madeType {
	t := madeType{text, value, m.name("show")}
	fmt.Fprintf(&m.source, "func %s(v %s) string { %s }\n", t.show, text, showBody)
	return t
}

// oneOf returns one of the expressions with a type.
func (m *typeMaker) oneOf(text string, values ...string) string {
	if m.tame {
		values = values[:1]
	}
	return "(" + text + ")(" + values[m.IntN(len(values))] + ")"
}

func (m *typeMaker) basic() madeType {
	b := basicTypes[m.basics%len(basicTypes)]
	m.basics++
	return m.finish(b.text, "return "+b.show, func() string { return m.oneOf(b.text, b.values...) })
}

func (m *typeMaker) any(depth int) madeType {
	if depth == 0 {
		return m.basic()
	}
	switch m.IntN(7) {
	case 0:
		return m.slice(m.any(depth - 1))
	case 1:
		return m.sharedSlices(m.basic())
	case 2:
		return m.mapOf(m.any(depth - 1))
	case 3:
		return m.pointer(m.structOf(m.name("inner"), 2, depth-1))
	case 4:
		return m.structOf(m.name("Inner"), 2, depth-1)
	}
	return m.basic()
}

func (m *typeMaker) slice(elem madeType) madeType {
	text := "[]" + elem.text
	show := `s := fmt.Sprint(v == nil, "["); for _, x := range v { s += ` + elem.show + `(x) + "," }; return s + "]"`
	return m.finish(text, show, func() string {
		full := text + "{" + elem.value() + ", " + elem.value() + "}"
		return m.oneOf(text, full, full+"[:1]", text+"{}", "nil")
	})
}

func (m *typeMaker) sharedSlices(elem madeType) madeType {
	t, overlap := m.slice(m.slice(elem)), m.name("overlap")
	fmt.Fprintf(&m.source, "func %s(a []%s) %[3]s { return %[3]s{a[:2], a[1:], a[1:]} }\n", overlap, elem.text, t.text)
	t.value = func() string {
		return fmt.Sprintf("%s([]%s{%s, %s, %s})", overlap, elem.text, elem.value(), elem.value(), elem.value())
	}
	return t
}

func (m *typeMaker) mapOf(elem madeType) madeType {
	key := [][3]string{{"int", "-1", "10"}, {"string", `""`, `"k\xfe"`}}[m.IntN(2)]
	if m.tame {
		key = [3]string{"string", `"a"`, `"b"`}
	}
	text := "map[" + key[0] + "]" + elem.text
	show := `var s []string; for k, x := range v { s = append(s, fmt.Sprintf("%#v", k)+` + elem.show + `(x)) }; sort.Strings(s); return fmt.Sprint(v == nil, s)`
	return m.finish(text, show, func() string {
		full := fmt.Sprintf("%s{%s: %s, %s: %s}", text, key[1], elem.value(), key[2], elem.value())
		return m.oneOf(text, full, full, text+"{}", "nil")
	})
}

func (m *typeMaker) pointer(elem madeType) madeType {
	text := "*" + elem.text
	return m.finish(text, `if v == nil { return "nil" }; return `+elem.show+"(*v)", func() string { return m.oneOf(text, "&"+elem.value(), "nil") })
}

func (m *typeMaker) structOf(name string, size, depth int, further ...string) madeType {
	var names []string
	var fields []madeType
	show := `return "{"`
	for range size {
		f, field := m.any(depth), m.name("F")
		line := field + " " + f.text
		switch bare := strings.TrimPrefix(f.text, "*"); {
		case m.tame:
		case strings.HasPrefix(strings.ToLower(bare), "inner") && m.IntN(3) > 0:
			field, line = bare, f.text
		case m.IntN(2) == 0:
			field, line = "f"+field[1:], "f"+line[1:]
		case m.IntN(2) == 0:
			line += fmt.Sprintf(" `json:%q`", m.name("tag"))
		}
		names, fields, further = append(names, field), append(fields, f), append(further, line)
		show += fmt.Sprintf(` + " %s:" + %s(v.%[1]s)`, field, f.show)
	}
	fmt.Fprintf(&m.source, "type %s struct { %s }\n", name, strings.Join(further, "; "))
	return m.finish(name, show+` + "}"`, func() string {
		var list []string
		for i, f := range fields {
			list = append(list, names[i]+": "+f.value())
		}
		return name + "{" + strings.Join(list, ", ") + "}"
	})
}

// trial returns the declarations that a trial of testdata/roads needs.
func (m *typeMaker) trial(name string) string {
	m.source.Reset()
	return m.trialOf(m.structOf(name, 7, 2, "Padding string"))
}

// trialOf completes the declarations of a trial for a struct that has the field Padding.
func (m *typeMaker) trialOf(elem madeType) string {
	list := m.slice(elem)
	values := func() string {
		return fmt.Sprintf("%s{%s, %s, %s}", list.text, elem.value(), elem.value(), elem.value())
	}
	fmt.Fprintf(&m.source, `func make%[1]s(second bool, padding int) []%[1]s {
	v := %[2]s
	if second { v = %[3]s }
	v[0].Padding = strings.Repeat("p", padding)
	return v
}
func show%[1]s(v []%[1]s) string {
	if len(v) == 0 { return "nothing" }
	return fmt.Sprint(strings.Count(v[0].Padding, "p")) + %[4]s(v)
}
`, elem.text, values(), values(), list.show)
	return m.source.String()
}
