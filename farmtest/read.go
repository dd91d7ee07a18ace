package farmtest

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os/exec"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"

	"farm"
	"farm/internal/program/host"
	"farm/internal/value/schema"
)

// ErrNotFound is the error of [Farm.Read] for a missing object.
var ErrNotFound = errors.New("not found")

// Read is like [Farm.Call] for a read. It creates no object, and delivers no message. The test
// fails if the method lacks the line //farm:read in its comment, changes a field, or sends a
// message.
func (f *Farm) Read(namespace string, method any, args ...any) (result any, err error) {
	f.t.Helper()
	name := f.checkCall(namespace, method)
	f.checkMark(name)
	if f.objects[namespace] == nil {
		return nil, fmt.Errorf("%w: there is no object %s", ErrNotFound, namespace)
	}
	object := f.objectFor(&delivery{Message: Message{Task: farm.Task{Namespace: namespace, Call: name}}})
	f.must(object.Store()) // the test can have changed the fields
	r := &host.Recording{Namespace: namespace, Attempt: 1, Args: map[string]string{}}
	maps.Copy(r.Args, f.Args)
	call := host.TestCall{Method: name, Arguments: args}
	var v reflect.Value
	changed := object.Changed(func() {
		record(r, func() { v, err = call.Run(object.Pointer()) })
	})
	f.must(object.Load())
	if len(changed) > 0 {
		const remedy = "work on a clone; append and proto.Marshal also write to their argument"
		f.t.Fatalf("farmtest: %s has changed the field %s, which a read must not do: "+remedy, name, strings.Join(changed, ", "))
	}
	if !r.IsEmpty() {
		f.t.Fatalf("farmtest: %s has sent a message, cancelled a timer or removed its namespace, which a read must not do", name)
	}
	if v.IsValid() {
		result = v.Interface()
	}
	return result, err
}

// checkMark fails the test unless a method permits reads. A test binary can run far from its
// source, and then only logs that it cannot check.
func (f *Farm) checkMark(method string) {
	f.t.Helper()
	if f.readable[method] {
		return
	}
	_, name, _ := strings.Cut(method, ".")
	marked, err := hasMark(reflect.TypeOf(f.structOf(method).Pointer()).Elem(), name)
	if err != nil {
		f.t.Logf("farmtest: cannot check that %s has the line %s: %v", method, schema.ReadMark, err)
	} else if !marked {
		f.t.Fatalf("farmtest: %s is not marked for reads: write the line %s above the method", method, schema.ReadMark)
	}
	f.readable[method] = true
}

// hasMark reports whether the source of a method has schema.ReadMark.
func hasMark(receiver reflect.Type, name string) (bool, error) {
	// For a method with a value receiver, the pointer has only a wrapper without source.
	m, found := receiver.MethodByName(name)
	if !found {
		m, found = reflect.PointerTo(receiver).MethodByName(name)
	}
	if !found {
		return false, nil
	}
	path, line := runtime.FuncForPC(m.Func.Pointer()).FileLine(m.Func.Pointer())
	if !filepath.IsAbs(path) { // the binary was built with -trimpath
		dir, err := exec.Command("go", "list", "-find", "-f", "{{.Dir}}", strings.TrimSuffix(receiver.PkgPath(), "_test")).Output()
		if err != nil {
			return false, err
		}
		path = filepath.Join(strings.TrimSpace(string(dir)), filepath.Base(path))
	}
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, path, nil, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return false, err
	}
	isMark := func(c *ast.Comment) bool { return strings.TrimSpace(c.Text) == schema.ReadMark }
	for _, d := range file.Decls {
		function, ok := d.(*ast.FuncDecl)
		if ok && function.Name.Name == name && positions.Position(d.End()).Line >= line {
			return function.Doc != nil && slices.ContainsFunc(function.Doc.List, isMark), nil
		}
	}
	return false, fmt.Errorf("%s does not declare it", path)
}
