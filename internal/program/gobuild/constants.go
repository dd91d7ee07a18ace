package gobuild

import (
	"context"
	"fmt"
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"hash/crc32"
	"regexp"
	"slices"
	"strings"

	"farm/internal/value/schema"
)

// farm stores the value of a constant, not its name. So a deployment must notice if a new line in a
// list with iota changes the meaning of stored values. This file adds the constants of each stored
// type to the program's description (package schema). A constant that names a case of an
// enumeration is a label, unlike an amount such as a fee.
//
// This file collects the constants into lists. constants_uses.go tells labels from amounts, and
// constants_flows.go finds the fields that store a list's constants without having its type.

// maxConstantText is the greatest length of a value that a description has in full, in bytes.
const maxConstantText = 60

var mentionsIota = regexp.MustCompile(`\biota\b`)

// AddConstants sets schema.Type.Constants in the description of the program. It finds the constants
// in the package of their type, and in all packages of the user.
func (p *Package) AddConstants(ctx context.Context, arch string, description *schema.Description) error {
	typePackages := map[string]bool{}
	for _, t := range description.Types {
		if t.Package != "" {
			typePackages[t.Package] = true
		}
	}
	if len(typePackages) == 0 && !anyMatches(p.ownSources(ctx), mentionsIota) {
		return nil
	}
	inspected, err := p.inspect(ctx, arch, typePackages)
	if err != nil {
		return err
	}
	lists := inspected.constantLists()
	for i, t := range description.Types {
		_, name, _ := strings.Cut(t.Text, ".")
		typeName := t.Package + "." + name
		if at := slices.IndexFunc(lists, func(l *constantList) bool { return l.typeName == typeName }); at >= 0 {
			description.Types[i].Constants = lists[at].describe()
			lists[at].fields = nil // the description has the constants at their type, so no field gets a copy
		}
	}
	for _, l := range lists {
		l.addToFields(description)
	}
	return nil
}

// constantList has the constants of one named type, or one group with iota whose constants lack
// such a type.
type constantList struct {
	typeName string // such as example.com/shop.State; empty for such a group
	members  []*member
	computes bool          // the code adds or multiplies values of the type
	fields   []structField // fields of other types in which the code can store the constants with iota
}

// member is a constant of a list.
type member struct {
	*types.Const
	list      *constantList
	hasIota   bool
	endsGroup bool // no further constant of its group has iota
	isDerived bool // its expression has another constant of its type
	uses      constantUse
}

// constantLists returns the lists of the package-level constants, in the order of the source.
func (x *inspection) constantLists() []*constantList {
	f := constantFinder{inspection: x, byType: map[string]*constantList{}, members: map[types.Object]*member{}}
	for _, file := range x.files {
		for _, d := range file.Decls {
			if group, isGroup := d.(*ast.GenDecl); isGroup && group.Tok == token.CONST {
				f.addGroup(group)
			}
		}
	}
	for _, file := range x.files {
		ast.PreorderStack(file, nil, f.visit)
	}
	flows := x.findFlows()
	for _, l := range f.lists {
		l.fields = flows.fieldsOf(l)
	}
	return f.lists
}

// constantFinder collects the result of constantLists.
type constantFinder struct {
	*inspection
	lists   []*constantList
	byType  map[string]*constantList
	members map[types.Object]*member
}

// addGroup adds the constants of one const declaration to their lists.
func (f *constantFinder) addGroup(group *ast.GenDecl) {
	var values []ast.Expr // a line without values repeats the last ones
	var lastWithIota *member
	withoutType := &constantList{}
	for _, spec := range group.Specs {
		spec := spec.(*ast.ValueSpec)
		if len(spec.Values) > 0 {
			values = spec.Values
		}
		for i, name := range spec.Names {
			c, isConstant := f.Defs[name].(*types.Const)
			if !isConstant || name.Name == "_" || c.Val().Kind() == constant.Unknown || i >= len(values) {
				continue
			}
			m := f.newMember(c, values[i])
			f.addToList(m, withoutType)
			if m.hasIota {
				lastWithIota = m
			}
		}
	}
	if lastWithIota != nil {
		lastWithIota.endsGroup = true
	}
}

func (f *constantFinder) newMember(c *types.Const, value ast.Expr) *member {
	m := &member{Const: c}
	for n := range ast.Preorder(value) {
		name, _ := n.(*ast.Ident)
		other, isConstant := f.Uses[name].(*types.Const)
		m.hasIota = m.hasIota || (isConstant && other == types.Universe.Lookup("iota"))
		m.isDerived = m.isDerived || (isConstant && types.Identical(other.Type(), c.Type()))
	}
	return m
}

// addToList adds a constant to the list of its type. Without a named type, only a constant with
// iota gets a list.
func (f *constantFinder) addToList(m *member, withoutType *constantList) {
	named, isNamed := types.Unalias(m.Type()).(*types.Named)
	switch {
	case isNamed:
		if f.byType[named.String()] == nil {
			f.byType[named.String()] = &constantList{typeName: named.String()}
		}
		m.list = f.byType[named.String()]
	case m.hasIota:
		m.list = withoutType
	default:
		return
	}
	if len(m.list.members) == 0 {
		f.lists = append(f.lists, m.list)
	}
	m.list.members = append(m.list.members, m)
	f.members[m.Const] = m
}

// describe returns the constants with their roles. A constant from another package than its type
// gets a qualified name.
func (l *constantList) describe() (list []schema.Constant) {
	isEnumeration := l.isEnumeration()
	for _, m := range l.members {
		c := schema.Constant{Name: m.Name(), Value: constantText(m.Val())}
		if named, isNamed := types.Unalias(m.Type()).(*types.Named); isNamed && named.Obj().Pkg() != m.Pkg() {
			c.Name = m.Pkg().Name() + "." + c.Name
		}
		switch {
		// The constant counts the others, or is computed from them.
		case m.countsOthers(), m.isDerived && !m.hasIota:
			c.Role = schema.Derived
		case m.hasIota, isEnumeration:
			c.Role = schema.Label
		}
		list = append(list, c)
	}
	return list
}

// addToFields attaches the constants to each field in l.fields. Other fields can share the
// description of the field's type, such as int, so the constants go into a copy of it.
func (l *constantList) addToFields(d *schema.Description) {
	for _, field := range l.fields {
		for _, described := range field.describedIn(d) {
			t := d.Types[described.Type]
			if t.Kind != schema.KindStruct && t.Kind != schema.KindInterface {
				t.Constants = slices.Concat(t.Constants, l.describe())
				described.Type = d.Add(t)
			}
		}
	}
}

// constantText returns a short text that differs for different values.
func constantText(v constant.Value) string {
	if v.Kind() == constant.Float && constant.ToInt(v).Kind() != constant.Int {
		f, _ := constant.Float64Val(v) // a typed constant is rounded already
		return fmt.Sprint(f)
	}
	text := v.ExactString()
	if len(text) > maxConstantText {
		return fmt.Sprintf("%.*s… (checksum %08x)", maxConstantText/2, text, crc32.ChecksumIEEE([]byte(text)))
	}
	return text
}
