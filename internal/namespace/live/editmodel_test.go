package live

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// This file generates a type, a value and an edit, and writes the value as Go source for both
// versions of the type. It knows nothing of the codec.

// editType is a type expression.
type editType struct {
	word   string // a predeclared type, "struct", "named", or a prefix such as "[]"
	elem   *editType
	fields []editField
	decl   *editDecl
}

type editField struct {
	name string
	typ  *editType
}

type editDecl struct {
	name string
	typ  *editType
	twin *editDecl // has the same shape, or is nil
}

func (d *editDecl) use() *editType { return &editType{word: "named", decl: d} }

func (t *editType) String() string {
	switch {
	case t.decl != nil:
		return t.decl.name
	case t.elem != nil:
		return t.word + t.elem.String()
	case t.word != "struct":
		return t.word
	}
	var list []string
	for _, f := range t.fields {
		list = append(list, f.name+" "+f.typ.String())
	}
	return "struct{" + strings.Join(list, "; ") + "}"
}

// clone returns an identical type that no edit of the original changes.
func (t *editType) clone() *editType {
	c := &editType{word: t.word, decl: t.decl}
	if t.elem != nil {
		c.elem = t.elem.clone()
	}
	for _, f := range t.fields {
		c.fields = append(c.fields, editField{f.name, f.typ.clone()})
	}
	return c
}

// parts returns the expression and all expressions in it.
func (t *editType) parts() []*editType {
	list := []*editType{t}
	if t.elem != nil {
		list = append(list, t.elem.parts()...)
	}
	for _, f := range t.fields {
		list = append(list, f.typ.parts()...)
	}
	return list
}

// editValue is a value of any version of its type.
type editValue struct {
	number int
	held   *editType // in an interface
	elems  []*editValue
	fields map[string]*editValue
}

// editVersion is the source of one version.
type editVersion struct {
	types      string
	statements string // they assign the value to the variable want
	shares     string // an expression that is true if the variable x has the shared pointers
	leaves     string // the same for all numbers and strings, with an assertion at each interface
}

type editGenerator struct {
	*rand.Rand
	count    int         // makes names and numbers unique
	decls    []*editDecl // each one mentions only earlier ones
	pool     []*editType // new types consist of these, so equal types meet often
	holdable []*editType
	pointers map[string]*editValue // by their types
}

func oneOf[T any](g *editGenerator, list ...T) T { return list[g.IntN(len(list))] }

func (g *editGenerator) name(prefix string) string {
	g.count++
	return fmt.Sprint(prefix, g.count)
}

// generateEdit returns two versions of a program whose variable has the type Root. With onlyPlain,
// its interfaces hold none of its named types, as messages and declared variables demand.
func generateEdit(seed uint64, onlyPlain bool) (old, now editVersion) {
	g := &editGenerator{Rand: rand.New(rand.NewPCG(seed, 0)), pointers: map[string]*editValue{}}
	g.pool = []*editType{{word: oneOf(g, "string", "float64")}, {word: oneOf(g, "int32", "int", "float32")}}
	for range 1 + g.IntN(3) {
		g.addType()
	}
	isNamed := func(t *editType) bool { return t.decl != nil }
	for _, t := range g.pool {
		if !onlyPlain || !slices.ContainsFunc(t.parts(), isNamed) {
			g.holdable = append(g.holdable, t)
		}
	}
	root := g.structType()
	root.fields = append(root.fields, editField{"Held", &editType{word: oneOf(g, "[]", "map[string]"), elem: &editType{word: "any"}}})
	x := g.declare("Root", root).use()
	v := g.value(x)
	old = g.version(x, v)
	for edits := 1 + g.IntN(2); edits > 0; {
		if g.edit() {
			edits--
		}
	}
	return old, g.version(x, v)
}

func (g *editGenerator) declare(name string, t *editType) *editDecl {
	d := &editDecl{name: name, typ: t}
	g.decls = append(g.decls, d)
	return d
}

// part returns a type of the pool, perhaps in a container. It prefers the later, deeper types.
func (g *editGenerator) part() *editType {
	t := g.pool[max(g.IntN(len(g.pool)), g.IntN(len(g.pool)))]
	if t.elem == nil && g.IntN(2) == 0 {
		t = &editType{word: oneOf(g, "*", "*", "[]", "[]", "[2]", "map[string]"), elem: t}
		g.pool = append(g.pool, t)
	}
	return t.clone()
}

func (g *editGenerator) structType() *editType {
	t := &editType{word: "struct"}
	for range 1 + g.IntN(2) {
		t.fields = append(t.fields, editField{g.name("F"), g.part()})
	}
	return t
}

func (g *editGenerator) addType() {
	t := g.structType()
	switch g.IntN(6) {
	case 0:
		t = g.declare(g.name("T"), g.pool[1].clone()).use()
	case 1:
		d, twin := g.declare(g.name("T"), t), g.declare(g.name("T"), t.clone())
		d.twin, twin.twin = twin, d
		t = d.use()
		if g.IntN(2) == 0 {
			g.pool = append(g.pool, twin.use())
		}
	case 2, 3:
		t = g.declare(g.name("T"), t).use()
	}
	g.pool = append(g.pool, t)
}

func (g *editGenerator) value(t *editType) *editValue {
	g.count++
	v := &editValue{number: g.count, fields: map[string]*editValue{}}
	switch {
	case t.decl != nil:
		return g.value(t.decl.typ)
	case t.word == "*":
		if g.pointers[t.String()] == nil || g.IntN(3) == 0 {
			v.elems = []*editValue{g.value(t.elem)}
			g.pointers[t.String()] = v
		}
		return g.pointers[t.String()]
	case t.elem != nil && t.elem.word == "any":
		for _, i := range g.Perm(len(g.holdable))[:1+g.IntN(min(3, len(g.holdable)))] {
			v.elems = append(v.elems, &editValue{held: g.holdable[i], elems: []*editValue{g.value(g.holdable[i])}})
		}
	case t.elem != nil:
		for range 1 + g.IntN(2) {
			v.elems = append(v.elems, g.value(t.elem))
		}
	}
	for _, f := range t.fields {
		v.fields[f.name] = g.value(f.typ)
	}
	return v
}

// edit tries to change a part of a declaration, and reports whether it has.
func (g *editGenerator) edit() bool {
	at := g.IntN(len(g.decls))
	d := g.decls[at]
	t := oneOf(g, d.typ.parts()...)
	wider := map[string]string{"int32": "int64", "int": oneOf(g, "int64", "float64"), "float32": "float64"}
	canBeNamed := t != d.typ && !slices.Contains([]string{"named", "*", "any"}, t.word)
	switch edit := oneOf(g, "add", "move", "widen", "widen", "name", "unname", "rename", "replace", "replace"); {
	case edit == "add" && t.word == "struct":
		t.fields = slices.Insert(t.fields, g.IntN(len(t.fields)+1), editField{g.name("F"), g.pool[g.IntN(2)].clone()})
	case edit == "move" && len(t.fields) > 1:
		slices.Reverse(t.fields)
	case edit == "widen" && wider[t.word] != "":
		t.word = wider[t.word]
	case edit == "name" && canBeNamed:
		g.decls = slices.Insert(g.decls, at, &editDecl{name: g.name("T"), typ: t.clone()})
		*t = *g.decls[at].use()
	case edit == "unname" && t.decl != nil:
		*t = *t.decl.typ.clone()
	case edit == "rename" && t.decl != nil:
		t.decl.name = g.name("T")
	case edit == "replace" && t.decl != nil && t.decl.twin != nil:
		t.decl = t.decl.twin
	default:
		return false
	}
	return true
}

func (g *editGenerator) version(t *editType, v *editValue) editVersion {
	w := editWriter{editVersion: editVersion{shares: "true", leaves: "true"}, targets: map[editPointer]editTarget{}}
	for _, d := range g.decls {
		w.types += fmt.Sprintf("type %s %s\n", d.name, d.typ)
	}
	literal := w.literal(t, v, "x")
	w.statements += "want = " + literal + "\n"
	return w.editVersion
}

// editWriter writes a value. Pointers stay shared as long as they have the same type.
type editWriter struct {
	editVersion
	targets map[editPointer]editTarget
}

type editPointer struct {
	value *editValue
	typ   string
}

type editTarget struct{ variable, firstPath string }

// literal returns an expression for the value to which a path leads.
func (w *editWriter) literal(t *editType, v *editValue, path string) string {
	under := t
	if t.decl != nil {
		under = t.decl.typ
	}
	var list []string
	switch under.word {
	case "any":
		return w.literal(v.held, v.elems[0], fmt.Sprintf("%s.(%s)", path, v.held))
	case "*":
		return w.pointer(t, v, path)
	case "struct":
		for _, f := range under.fields {
			if old := v.fields[f.name]; old != nil {
				list = append(list, f.name+": "+w.literal(f.typ, old, path+"."+f.name))
			}
		}
	case "[]", "[2]", "map[string]":
		for i, elem := range v.elems {
			key := fmt.Sprint(i)
			if under.word == "map[string]" {
				key = `"` + key + `"`
			}
			list = append(list, key+": "+w.literal(under.elem, elem, path+"["+key+"]"))
		}
	case "string":
		w.leaves += fmt.Sprintf(` && %s == "%d"`, path, v.number)
		return fmt.Sprintf(`%s("%d")`, t, v.number)
	default:
		w.leaves += fmt.Sprintf(" && %s == %d", path, v.number)
		return fmt.Sprintf("%s(%d)", t, v.number)
	}
	return fmt.Sprintf("%s{%s}", t, strings.Join(list, ", "))
}

func (w *editWriter) pointer(t *editType, v *editValue, path string) string {
	key := editPointer{v, t.String()}
	target, isShared := w.targets[key]
	if isShared {
		w.shares += " && " + path + " == " + target.firstPath
		return "&" + target.variable
	}
	content := w.literal(t.elem, v.elems[0], "(*"+path+")")
	target = editTarget{fmt.Sprint("p", len(w.targets)), path}
	w.targets[key] = target
	w.statements += target.variable + " := " + content + "\n"
	return "&" + target.variable
}
