package compat

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// trait is a property of a struct on which the ways of a value can disagree. In its source, $T is
// the name of the struct, $E a generated type, $V a value of that type, and $S the function that
// shows such a value.
type trait struct {
	name   string
	fields string
	fill   string // statements that set the fields of v
	show   string // operands that show them
	source string // further declarations
	// decisive reports that the trait can decide whether farm calls a marshaler. Even a short run
	// combines it with each one.
	decisive bool
}

const traitImports = `import ("encoding/json"; "errors"; "math/big")
func usesMoreImports() { _, _, _ = json.Valid, errors.New, big.NewInt }
`

const ownInterface = `type $TFace interface{ Text() string }
type $TFacet struct{ A $E }
func (f $TFacet) Text() string { return $S(f.A) }
func text$T(f $TFace) string { if f == nil { return "nil" }; return f.Text() }`

// tagged returns the trait of a field with a tag.
func tagged(name, tag string) trait {
	return trait{name: name, fields: "A $E `" + tag + "`", fill: "v.A = $V", show: "$S(v.A)"}
}

var traits = []trait{
	tagged("renamed", `json:"other_name"`),
	tagged("not-in-json", `json:"-"`),
	tagged("not-stored", `farm:"-"`),
	{name: "omitted", fields: "A []$E `json:\",omitempty\"`; B $E `json:\",omitzero\"`", fill: "v.A = []$E{}", show: "v.A == nil, $S(v.B)"},
	{name: "quoted", fields: "A int64 `json:\",string\"`", fill: "v.A = 1<<53 + 1", show: "v.A"},
	{name: "private", fields: "a $E", fill: "v.a = $V", show: "$S(v.a)", decisive: true},
	{name: "embedded", fields: "base$T", fill: "v.A = $V", show: "$S(v.A)", source: "type base$T struct{ A $E }"},
	{name: "function", fields: "A func() `json:\"-\"`", show: "v.A == nil"},
	{name: "big-number", fields: "A *big.Int", fill: "v.A = new(big.Int).SetBit(big.NewInt(int64(n)), 70, 1)", show: "v.A.String()"},

	{name: "any", fields: "A, B any", fill: `v.A, v.B = 5, map[string]any{"k": []any{2.0, "x", nil}}`, show: `fmt.Sprintf("%T %[1]v %#v", v.A, v.B)`},
	{name: "error", fields: "A error", fill: `v.A = errors.New("late")`, show: "v.A"},
	{name: "interface", fields: "A $TFace", fill: "v.A = $TFacet{$V}", show: "text$T(v.A)", source: ownInterface},
	{name: "nil-interface", fields: "A $TFace", show: "text$T(v.A)", source: ownInterface, decisive: true},

	{name: "shared-pointer", fields: "A, B *$E", fill: "e := $V; v.A, v.B = &e, &e", show: "v.A == nil, v.A == v.B"},
	{name: "shared-slice", fields: "A []$E; B [][]$E", fill: "v.A = []$E{$V, $V}; v.B = [][]$E{v.A[:1], v.A[1:]}",
		show: "len(v.A), len(v.A) == 2 && len(v.B) == 2 && &v.A[1] == &v.B[1][0]"},
	{name: "shared-element", fields: "A []$E; B *$E", fill: "v.A = []$E{$V, $V}; v.B = &v.A[1]", show: "v.B == nil, len(v.A) == 2 && v.B == &v.A[1]"},
	{name: "shared-map", fields: "A, B map[string]int", fill: `v.A = map[string]int{"k": 1}; v.B = v.A`, show: "v.A, v.A != nil && same$T(v.A, v.B)",
		source: `func same$T(a, b map[string]int) bool { a["probe"] = 1; n := b["probe"]; delete(a, "probe"); return n == 1 }`},
	{name: "cycle", fields: "A *$TRing", fill: "v.A = &$TRing{}; v.A.Next = v.A", show: "v.A != nil && v.A.Next == v.A", source: "type $TRing struct{ Next *$TRing }"},

	{name: "text-enum", fields: "A $TEnum", fill: `v.A = $TEnum(strings.Repeat("x", n%5))`, show: "string(v.A)", source: `type $TEnum string
func (e $TEnum) MarshalText() ([]byte, error) { return []byte(e), nil }
func (e *$TEnum) UnmarshalText(b []byte) error { *e = $TEnum(b); return nil }`},
	{name: "number-enum", fields: "A $TEnum; B map[$TEnum]int", fill: "v.A, v.B = $TEnum(n%5), map[$TEnum]int{2: n}", show: "int(v.A), v.B[2]", source: `type $TEnum int
func (e $TEnum) MarshalText() ([]byte, error) { return []byte(strings.Repeat("x", int(e))), nil }
func (e *$TEnum) UnmarshalText(b []byte) error { *e = $TEnum(len(b)); return nil }`},
	{name: "other-unit", fields: "A $TCents", fill: "v.A = $TCents(100 * n)", show: "int(v.A)", source: `type $TCents int
func (c $TCents) MarshalJSON() ([]byte, error) { return json.Marshal(int(c) / 100) }
func (c *$TCents) UnmarshalJSON(b []byte) error { var n int; err := json.Unmarshal(b, &n); *c = $TCents(100 * n); return err }`},
}

// marshaler returns the trait of a struct with the methods for a format. They write the JSON of its
// fields, so a private field shows whether farm has called them.
func marshaler(name, format, receiver, tag string) trait {
	const methods = `type plain$T $T
func (v %[2]s$T) Marshal%[1]s() ([]byte, error) { return json.Marshal(plain$T(%[2]sv)) }
func (v *$T) Unmarshal%[1]s(b []byte) error { return json.Unmarshal(b, (*plain$T)(v)) }`
	return trait{name: name, fields: "lost int " + tag, fill: "v.lost = n", show: "v.lost", source: fmt.Sprintf(methods, format, receiver)}
}

var marshalers = []trait{
	marshaler("json", "JSON", "", ""),
	marshaler("json-of-pointer", "JSON", "*", ""),
	marshaler("text", "Text", "", ""),
	marshaler("binary", "Binary", "", ""),
	marshaler("asked-binary", "Binary", "*", "`farm:\"binary\"`"),
}

// with returns the trait of a struct that has both traits.
func (t trait) with(other trait) trait {
	return trait{
		name:   t.name + "+" + other.name,
		fields: t.fields + "; " + other.fields,
		fill:   t.fill + "\n" + other.fill,
		show:   t.show + ", " + other.show,
		source: t.source + "\n" + other.source,
	}
}

// structWith generates a struct with a trait.
func (m *typeMaker) structWith(t trait) madeType {
	name, elem := m.name("Subject"), m.any(1)
	expand := strings.NewReplacer("$T", name, "$E", elem.text, "$V", elem.value(), "$S", elem.show).Replace
	m.source.WriteString(expand(fmt.Sprintf("type $T struct { N int; %s }\n%s\n", t.fields, t.source)))
	m.source.WriteString(expand(fmt.Sprintf("func new$T(n int) *$T { v := &$T{N: n}; %s; return v }\n", t.fill)))
	show := expand("return strings.TrimSpace(fmt.Sprintln(v.N, " + t.show + "))")
	return m.finish(name, show, func() string { return fmt.Sprintf("*new%s(%d)", name, 1+m.IntN(99)) })
}

// trialWith is like trial, for a type that has a trait at a random place. Its other parts are tame,
// because the refusal of one of them would hide the trait.
func (m *typeMaker) trialWith(name string, t trait) string {
	m.source.Reset()
	subject := m.structWith(t)
	containers := []func(madeType) madeType{m.slice, m.mapOf, m.pointer}
	for range m.IntN(2) {
		subject = containers[m.IntN(len(containers))](subject)
	}
	fmt.Fprintf(&m.source, "type %s struct { Padding string `json:\",omitempty\"`; Subject %s }\n", name, subject.text)
	value := func() string { return name + "{Subject: " + subject.value() + "}" }
	return m.trialOf(m.finish(name, "return "+subject.show+"(v.Subject)", value))
}

// useTrial is a generated type for testdata/uses.
type useTrial struct {
	name    string // of the type
	about   string // its traits
	source  string
	padding int
}

// generateUses returns a trial for each trait, and further ones with random types and random pairs
// of a trait and a marshaler. A greater number of further trials leaves the earlier trials as they
// are.
func generateUses(seed uint64, further int) (trials []useTrial) {
	m := typeMaker{Rand: rand.New(rand.NewPCG(seed, 0))}
	add := func(t trait) {
		m.tame = true
		name := m.name("Trial")
		trials = append(trials, useTrial{name: name, about: t.name, source: m.trialWith(name, t), padding: 1})
	}
	for _, t := range traits {
		add(t)
		for _, methods := range marshalers {
			if t.decisive {
				add(t.with(methods))
			}
		}
	}
	for i := range further {
		add(traits[m.IntN(len(traits))].with(marshalers[m.IntN(len(marshalers))]))
		m.tame = false
		name := m.name("Trial")
		trials = append(trials, useTrial{name: name, about: "random", source: m.trial(name), padding: paddings[i%len(paddings)]})
	}
	return trials
}

// trialMethods is the compiled code for the trial $T. Relay stores no value, so it also takes those
// that farm cannot store.
const trialMethods = `
type Keeper$T struct{ x []$T }
func (k *Keeper$T) Take(v []$T) { k.x = v }
func (k *Keeper$T) Make(second bool, padding int) { k.x = make$T(second, padding) }
func (k *Keeper$T) Show() string { return show$T(k.x) }
func (k *Keeper$T) Get() []$T { return k.x }

func (*Relay) Make$T(second bool, padding int) []$T { return make$T(second, padding) }
func (*Relay) Show$T(v []$T) string { return show$T(v) }
func (*Relay) Send$T(to, call string, second bool, padding int) string { return farm.Send(to, call, make$T(second, padding)) }
func (*Relay) Read$T(id string, exact bool) (string, error) {
	var v []$T
	read := farm.Result
	if exact { read = farm.ExactResult }
	err := read(id, &v)
	return show$T(v), err
}
`

// sourceOfUses returns the trials as a file of the program in testdata/uses, and as the package
// with its methods.
func sourceOfUses(trials []useTrial) (cases, model string) {
	imports, uses, _ := strings.Cut(traitImports, "\n")
	head := imports + "\n" + roadImports + uses
	cases = "package main\n" + head
	model = "package model\nimport \"farm\"\n" + head + "type Relay struct{}\n"
	for _, t := range trials {
		const call = "func init() { addUses(%q, &trial{name: %q, source: %q, padding: %d}, make%[2]s, show%[2]s) }\n"
		cases += t.source + fmt.Sprintf(call, t.about, t.name, head+t.source, t.padding)
		model += t.source + strings.ReplaceAll(trialMethods, "$T", t.name)
	}
	return cases, model
}
