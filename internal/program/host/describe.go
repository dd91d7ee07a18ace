package host

import (
	"errors"
	"fmt"
	"go/token"
	"maps"
	"path"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"

	"farm/internal/engine/typeinfo/packages"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/schema"
)

// maxZeroBytes limits the encoded zero value of a field in a description.
const maxZeroBytes = 64 << 10

// Describe returns the description of the program's structs with methods. A deployment stores it,
// and package deploycheck compares it with that of the next version.
func Describe() schema.Description {
	d := schema.Description{Format: schema.Format}
	build, ok := debug.ReadBuildInfo()
	if !ok {
		build = &debug.BuildInfo{Path: "main"}
	}
	var structs, parameters []reflect.Type
	names := slices.Sorted(maps.Keys(methods))
	for _, name := range names {
		parameters = append(parameters, parametersOf(name)...)
		parameters = append(parameters, resultsOf(name)...)
	}
	refs := gotypes.DescribeParameters(&d, parameters)
	// The names are sorted, so the methods of each struct follow each other.
	for _, name := range names {
		methodType := reflect.TypeOf(methods[name])
		if receiver := methodType.In(0).Elem(); !slices.Contains(structs, receiver) {
			d.Package = receiver.PkgPath()
			structs = append(structs, receiver)
			described := describeStruct(&d, receiver, build.Main.Path)
			d.Structs = append(d.Structs, described)
		}
		owner := &d.Structs[len(d.Structs)-1]
		method := schema.Method{Name: strings.TrimPrefix(name, owner.Name+"."), Variadic: methodType.IsVariadic()}
		for _, rt := range parametersOf(name) {
			method.Params = append(method.Params, refs[rt])
		}
		for _, rt := range resultsOf(name) {
			method.Results = append(method.Results, refs[rt])
		}
		owner.Methods = append(owner.Methods, method)
	}
	markNested(d.Structs, structs)
	if d.Package == "main" {
		d.Package = build.Path
	}
	return d
}

// parametersOf returns the types of the arguments that a call of a method has.
func parametersOf(method string) []reflect.Type { return parametersIn(reflect.TypeOf(methods[method])) }

// parametersIn is parametersOf for the type of a method expression.
func parametersIn(method reflect.Type) []reflect.Type {
	list := slices.Collect(method.Ins())[1:] // without the receiver
	if len(list) > 0 && list[0] == contextType {
		return list[1:]
	}
	return list
}

// resultsOf returns the types of the values that the caller of a method gets.
func resultsOf(method string) []reflect.Type {
	list := slices.Collect(reflect.TypeOf(methods[method]).Outs())
	if len(list) > 0 && isError(list[len(list)-1]) {
		return list[:len(list)-1]
	}
	return list
}

// describeStruct describes a struct of a module, without its methods.
func describeStruct(d *schema.Description, rt reflect.Type, module string) schema.Struct {
	s := schema.Struct{Name: rt.Name(), ChecksReceivers: true}
	receiver, err := gotypes.NewReceiver(rt, userTypes, slices.Concat(packages.Allowed, packages.Gonum), codec.Limits{MaxBytes: maxZeroBytes})
	if e, ok := errors.AsType[*codec.UnserializableError](err); ok {
		s.Obstacle = fmt.Sprintf("%s.%s%s is %s", s.Name, e.Variable, e.Path, e.Reason)
	} else if err != nil {
		s.Obstacle = err.Error()
	} else if keepsState(rt) {
		s.Zeros = zerosOf(receiver)
		receiver.Describe(d, &s, func(pkg string) bool { return pkg == rt.PkgPath() || strings.HasPrefix(pkg+"/", module+"/") })
	}
	return s
}

// zerosOf returns the type and the encoded zero value of each field, given a zero struct. It omits
// fields whose encoding fails, for example because it exceeds maxZeroBytes.
func zerosOf(receiver *gotypes.Receiver) map[string]schema.Zero {
	zeros := map[string]schema.Zero{}
	for _, f := range receiver.Schema().Fields {
		i := slices.IndexFunc(receiver.Roots, func(root codec.Root) bool { return root.Name == f.Name })
		if units, err := receiver.Codec.Encode(receiver.Roots[i : i+1]); err == nil {
			// Qualify each type by the name of its package, which is rand for "math/rand/v2".
			typ := f.Source(func(pkg, name string) string { return path.Base(strings.TrimSuffix(pkg, "/v2")) + "." + name })
			zeros[f.Name] = schema.Zero{Type: typ, Unit: units[0].Data}
		}
	}
	return zeros
}

// keepsState reports whether calls can leave data in a struct. Errors and protobuf messages have
// their methods for other purposes.
func keepsState(rt reflect.Type) bool {
	pointer := reflect.PointerTo(rt)
	_, isMessage := methods[rt.Name()+".ProtoReflect"]
	hasPointerMethods := pointer.NumMethod() > rt.NumMethod()
	return hasPointerMethods && !pointer.Implements(errorType) && !isMessage
}

// markNested marks the structs that are components of another receiver, and so are probably no
// receivers themselves. Of two structs that contain each other, both can be receivers.
func markNested(described []schema.Struct, structs []reflect.Type) {
	parts := make([]map[reflect.Type]bool, len(structs)) // the components of each struct
	for i, rt := range structs {
		parts[i] = map[reflect.Type]bool{}
		if storesFields := described[i].Fields != 0; storesFields {
			addParts(parts[i], rt, false /* inCache */)
		}
	}
	for i, inner := range structs {
		for j, outer := range structs {
			if parts[j][inner] && !parts[i][outer] {
				described[i].Nested = true
			}
		}
	}
}

// addParts adds a type and its components to a set. A cache (a field with the tag `farm:"-"`) can
// have copies of other objects, so only its unexported types count. The components of an interface
// with methods are the user's types that implement it.
func addParts(parts map[reflect.Type]bool, rt reflect.Type, inCache bool) {
	if parts[rt] || (inCache && token.IsExported(rt.Name())) {
		return
	}
	parts[rt] = true
	switch rt.Kind() {
	case reflect.Map:
		addParts(parts, rt.Key(), inCache)
		addParts(parts, rt.Elem(), inCache)
	case reflect.Array, reflect.Slice, reflect.Pointer:
		addParts(parts, rt.Elem(), inCache)
	case reflect.Struct:
		for f := range rt.Fields() {
			addParts(parts, f.Type, inCache || f.Tag.Get("farm") == "-")
		}
	case reflect.Interface:
		for _, own := range userTypes {
			if rt.NumMethod() > 0 && reflect.PointerTo(own).Implements(rt) {
				addParts(parts, own, inCache)
			}
		}
	default:
	}
}
