package deploycheck

import (
	"cmp"
	"slices"
	"strings"

	"farm/internal/value/schema"
)

// Signature describes a method for its callers, as api.Signature does.
type Signature struct {
	Method, Text string
	IsString     []bool // for each parameter
	Nullable     []bool // for each parameter: whether it accepts null
	Variadic     bool
	Read         bool // the method can be called as a read, without a task
}

// Signatures describes the methods that a deployment serves.
func Signatures(d *schema.Description) (list []Signature) {
	for _, s := range d.Structs {
		for _, m := range s.Methods {
			if s.Obstacle == "" {
				list = append(list, signatureOf(d, s.Name, m))
			}
		}
	}
	return list
}

var nullableKinds = []schema.Kind{schema.KindPointer, schema.KindSlice, schema.KindMap, schema.KindInterface}

func signatureOf(d *schema.Description, receiver string, m schema.Method) Signature {
	s := Signature{Method: receiver + "." + m.Name, Variadic: m.Variadic && len(m.Params) > 0, Read: m.Read}
	var texts []string
	for i, ref := range m.Params {
		t, dots := d.Types[ref], ""
		if m.Variadic && i == len(m.Params)-1 {
			t, dots = d.Types[t.Elem], "..."
		}
		s.IsString = append(s.IsString, t.Kind == "string")
		s.Nullable = append(s.Nullable, t.OwnJSON || slices.Contains(nullableKinds, t.Kind))
		texts = append(texts, dots+t.Text)
	}
	s.Text = cmp.Or(m.Signature, "("+strings.Join(texts, ", ")+")")
	return s
}

// AddSignatures sets the signatures of the methods. texts has their source, by names such as
// Account.Pay.
func AddSignatures(d *schema.Description, texts map[string]string) {
	for _, s := range d.Structs {
		for i, m := range s.Methods {
			s.Methods[i].Signature = texts[s.Name+"."+m.Name]
		}
	}
}

// MarkRemovers records the structs whose methods can remove their namespace.
func MarkRemovers(d *schema.Description, names []string) {
	for i, s := range d.Structs {
		d.Structs[i].Removes = slices.Contains(names, s.Name)
	}
}

// MarkReads permits reads of the methods with the given names, such as Account.Balance.
func MarkReads(d *schema.Description, methods []string) {
	for _, s := range d.Structs {
		for i, m := range s.Methods {
			s.Methods[i].Read = slices.Contains(methods, s.Name+"."+m.Name)
		}
	}
}
