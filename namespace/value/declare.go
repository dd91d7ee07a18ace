package value

import (
	"fmt"
	"go/token"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// TypeScope is a namespace that receives the types of another program.
type TypeScope interface {
	// Imported returns the source for a named type if cells can import it, and otherwise "".
	Imported(pkg, name string) string
	// Name returns the name that a type gets in the namespace.
	Name(name string) string
	// Declare declares such a name, or checks that its declaration agrees.
	Declare(name, underlying string) error
	// MarkGoForm gives a declared type the mark InGoForm.
	MarkGoForm(name string) error
}

// Declare declares the types of a unit's first root in a scope. It returns the value with these types, and the source
// of its type. The error is one of Convert or of the scope.
func (m Mode) Declare(unit []byte, scope TypeScope) (data []byte, typ string, err error) {
	defer recoverError(&err)
	p := openRoot(unit, 0, MarshalOptions{})
	d := declarer{scope: scope, named: map[*plan]declaredType{}, owners: map[string]*plan{}}
	root := d.translate(p.plan(), "")
	for _, t := range d.declared {
		if err := scope.Declare(t.plan.name, t.source); err != nil {
			return nil, "", err
		}
		for _, marked := range marksOf(d.owners[t.plan.name], t.plan.name) {
			if err := scope.MarkGoForm(marked); err != nil {
				return nil, "", err
			}
		}
	}
	return m.convert(p, root.plan), root.source, nil
}

// declarer translates the types of another program into types of a namespace.
type declarer struct {
	scope    TypeScope
	named    map[*plan]declaredType
	owners   map[string]*plan // the type that has got a name
	declared []declaredType   // with the source of their underlying types
}

type declaredType struct {
	plan   *plan
	source string
}

// translate returns the namespace's type for a type, which path leads to.
func (d *declarer) translate(from *plan, path string) declaredType {
	if t, known := d.named[from]; known {
		return t
	}
	if from.kind == kInterface && (from.id == "any" || from.id == "error") {
		return declaredType{from, from.id}
	}
	if isZone(from) {
		return declaredType{from, "*" + d.scope.Imported("time", "Location")}
	}
	if from.kind != kRefused && isLibrary(from.pkg) {
		if source := d.scope.Imported(from.pkg, from.name); source != "" {
			return declaredType{from, source}
		}
	}
	if from.kind >= kInterface || from.kind == kUnsafePointer {
		panic(&MismatchError{path, fmt.Sprintf("a namespace cannot declare the type %s: %s", shortID(from), remedyWrap)})
	}
	to := &plan{kind: from.kind, len: from.len, minSize: from.minSize}
	if from.name == "" {
		source := d.underlying(from, to, path)
		to.id = unnamedID(to)
		return declaredType{to, source}
	}
	to.pkg, to.name = declaredPath, d.freeName(from)
	to.id = declaredPath + "." + to.name
	if other := d.owners[to.name]; other != nil {
		panic(&MismatchError{path, fmt.Sprintf("the types %s and %s would have the same name in the namespace: rename one of them", other.id, from.id)})
	}
	d.owners[to.name], d.named[from] = from, declaredType{to, to.name}
	source := d.underlying(from, to, path)
	d.declared = append(d.declared, declaredType{to, source})
	return d.named[from]
}

// freeName returns the name of a type in the namespace. The first type with a name keeps it. A type of another package
// becomes payment_Status, and a further instance of a generic type gets a checksum.
func (d *declarer) freeName(from *plan) string {
	plain := identifierOf(from.name)
	name := d.scope.Name(plain)
	other := d.owners[name]
	if other == nil {
		return name
	}
	if qualified := identifierOf(from.pkg) + "_" + plain; other.pkg != from.pkg && token.IsIdentifier(qualified) {
		name = d.scope.Name(qualified)
	}
	if d.owners[name] == nil {
		return name
	}
	return d.scope.Name(withChecksum(plain, from.id))
}

// withChecksum returns a name that differs for types with different ids.
func withChecksum(name, id string) string {
	return fmt.Sprintf("%s_%08x", name, crc32.ChecksumIEEE([]byte(id)))
}

// underlying translates the components of a type, and returns the source of its underlying type.
func (d *declarer) underlying(from, to *plan, path string) string {
	var prefix string
	switch from.kind {
	case kStruct:
		return d.structType(from, to, path)
	case kPointer:
		prefix = "*"
	case kSlice:
		prefix = "[]"
	case kArray:
		prefix = "[" + strconv.Itoa(from.len) + "]"
	case kMap:
		key := d.translate(from.key, path)
		to.key, prefix = key.plan, "map["+key.source+"]"
	case kUint8:
		return "byte"
	default:
		return kindNames[from.kind]
	}
	elem := d.translate(from.elem, path)
	to.elem = elem.plan
	return prefix + elem.source
}

func (d *declarer) structType(from, to *plan, path string) string {
	var lines []string
	for _, f := range from.fields {
		if !token.IsIdentifier(f.name) || slices.ContainsFunc(to.fields, func(g field) bool { return g.name == f.name }) {
			panic(&MismatchError{path, fmt.Sprintf("invalid name of a field: %q", shorten(f.name))})
		}
		t := d.translate(f.plan, path+"."+f.name)
		line := t.source
		f.plan = t.plan
		f.embedded = f.embedded && line[strings.LastIndexAny(line, "*.")+1:] == f.name // unless its type has got another name
		if !f.embedded {
			line = f.name + " " + line
		}
		if f.tag != "" {
			line += " " + strconv.Quote(f.tag)
		}
		to.fields, lines = append(to.fields, f), append(lines, line)
	}
	return "struct{" + strings.Join(lines, "; ") + "}"
}

// identifierOf returns an identifier for the name of a type: Pair_int_Item for Pair[int,example.com/shop.Item].
func identifierOf(name string) string {
	words := strings.FieldsFunc(name, func(c rune) bool {
		return !unicode.IsLetter(c) && !unicode.IsDigit(c) && !strings.ContainsRune("_./-", c)
	})
	for i, word := range words {
		words[i] = word[strings.LastIndexAny(word, "./-")+1:]
	}
	return strings.Join(words, "_")
}
